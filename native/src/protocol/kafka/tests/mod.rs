mod edge_cases;
mod fast_path_responses;
mod golden;
mod json;
mod request_frame;
mod round_trips;
