//! The output of a measurement: one JSON object per line on stdout.

use std::collections::BTreeMap;

/// One measurement, as named texts and numbers. A scenario builds it, and the TypeScript harness checks and displays it
/// (bench/report/table.ts).
#[derive(Clone, Debug)]
pub struct Measurement {
    texts: BTreeMap<&'static str, String>,
    numbers: BTreeMap<String, f64>,
    runs: BTreeMap<String, Vec<f64>>,
    /// Values that are already JSON and are printed verbatim.
    objects: BTreeMap<&'static str, String>,
}

impl Measurement {
    #[must_use]
    pub fn new(scenario: &str, case: &str) -> Self {
        let texts = BTreeMap::from([("scenario", scenario.to_owned()), ("case", case.to_owned())]);
        Self { texts, numbers: BTreeMap::new(), runs: BTreeMap::new(), objects: BTreeMap::new() }
    }

    #[must_use]
    pub fn text(mut self, name: &'static str, value: &str) -> Self {
        self.texts.insert(name, value.to_owned());
        self
    }

    #[must_use]
    pub fn number(mut self, name: &str, value: f64) -> Self {
        self.numbers.insert(name.to_owned(), value);
        self
    }

    /// Adds a metric with one value per run. bench/harness/measurement.ts takes the median.
    #[must_use]
    pub fn runs(mut self, name: &str, values: impl IntoIterator<Item = f64>) -> Self {
        self.runs.insert(name.to_owned(), values.into_iter().collect());
        self
    }

    #[must_use]
    pub fn object(mut self, name: &'static str, json: String) -> Self {
        self.objects.insert(name, json);
        self
    }

    pub fn print(&self) {
        let texts = self.texts.iter().map(|(name, value)| format!("{}:{}", quoted(name), quoted(value)));
        let numbers = self.numbers.iter().map(|(name, value)| format!("{}:{}", quoted(name), format_number(*value)));
        let list = |values: &Vec<f64>| values.iter().map(|value| format_number(*value)).collect::<Vec<_>>().join(",");
        let runs = self.runs.iter().map(|(name, values)| format!("{}:[{}]", quoted(name), list(values)));
        let objects = self.objects.iter().map(|(name, json)| format!("{}:{json}", quoted(name)));
        let fields: Vec<String> = texts.chain(numbers).chain(runs).chain(objects).collect();
        println!("{{{}}}", fields.join(","));
    }
}

fn quoted(text: &str) -> String {
    let escaped: String = text.chars().flat_map(char::escape_default).collect();
    format!("\"{escaped}\"")
}

/// Formats a number as JSON with four decimal places, or as `null` if it is not finite.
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
    fn numbers_and_strings_are_formatted_as_json() {
        assert_eq!(
            (format_number(1.0), format_number(0.333_333), format_number(f64::NAN)),
            ("1".into(), "0.3333".into(), "null".into())
        );
        assert_eq!(quoted("a\"b"), "\"a\\\"b\"");
    }
}
