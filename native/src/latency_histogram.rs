/// A latency histogram for requests or journal writes. TypeScript supplies the bucket bounds.
pub struct LatencyHistogram {
    /// Upper bounds of the buckets in seconds, in ascending order.
    bounds: Vec<f64>,
    counts: Vec<f64>,
    sum: f64,
}

impl LatencyHistogram {
    #[must_use]
    pub fn new(bounds: Vec<f64>) -> Self {
        let counts = vec![0.0; bounds.len() + 1];
        Self { bounds, counts, sum: 0.0 }
    }

    pub fn observe(&mut self, seconds: f64) {
        self.counts[self.bounds.partition_point(|bound| *bound < seconds)] += 1.0;
        self.sum += seconds;
    }

    /// Returns and resets the observations since the last call: the count of each bucket, then the overflow count, then the sum.
    pub fn take(&mut self) -> Vec<f64> {
        let mut taken = std::mem::replace(&mut self.counts, vec![0.0; self.bounds.len() + 1]);
        taken.push(std::mem::take(&mut self.sum));
        taken
    }
}
