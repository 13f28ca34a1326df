//! JSON formatting for the load generator's output.

/// Formats a number with four decimal places, or as `null` if it is not finite.
#[must_use]
pub fn format_number(value: f64) -> String {
    if !value.is_finite() {
        return "null".to_owned();
    }
    format!("{}", (value * 10_000.0).round() / 10_000.0)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn numbers_are_rounded_and_nan_becomes_null() {
        assert_eq!([1.0, 0.333_333, f64::NAN].map(format_number), ["1", "0.3333", "null"]);
    }
}
