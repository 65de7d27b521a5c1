//! Metrics as a table: each row has a name, labels, a sentence, and a function that reads its values. `/metrics` and the reference page are both written from it.

use std::fmt::{Display, Write};

/// The content type of what [`render`] writes.
pub const CONTENT_TYPE: &str = "text/plain; version=0.0.4; charset=utf-8";

/// Upper bounds of the buckets of every histogram, in microseconds.
const BOUNDS_MICROS: [u64; 14] = [25, 100, 250, 500, 1_000, 2_500, 5_000, 10_000, 25_000, 50_000, 100_000, 250_000, 1_000_000, 5_000_000];

/// A metric whose values are read from an `F`.
pub struct Metric<F> {
    /// Its whole name.
    pub name: &'static str,
    /// `gauge`, `counter` or `histogram`.
    pub kind: &'static str,
    /// The names of its labels.
    pub labels: &'static [&'static str],
    /// One line.
    pub help: &'static str,
    read: Read<F>,
}

type Read<F> = fn(&F, &mut Series<'_>);

impl<F> Metric<F> {
    /// A value that rises and falls.
    pub const fn gauge(name: &'static str, labels: &'static [&'static str], help: &'static str, read: Read<F>) -> Self {
        Metric { name, kind: "gauge", labels, help, read }
    }

    /// A value that only rises while the process runs.
    pub const fn counter(name: &'static str, labels: &'static [&'static str], help: &'static str, read: Read<F>) -> Self {
        Metric { name, kind: "counter", labels, help, read }
    }

    /// Durations, in seconds.
    pub const fn histogram(name: &'static str, labels: &'static [&'static str], help: &'static str, read: Read<F>) -> Self {
        Metric { name, kind: "histogram", labels, help, read }
    }
}

/// The page, in the text format of Prometheus.
pub fn render<F>(metrics: &[Metric<F>], facts: &F) -> String {
    let mut text = String::new();
    for Metric { name, kind, labels, help, read } in metrics {
        text += &format!("# HELP {name} {help}\n# TYPE {name} {kind}\n");
        read(facts, &mut Series { name, labels, text: &mut text });
    }
    text
}

/// Takes the series of one metric.
pub struct Series<'a> {
    name: &'a str,
    labels: &'a [&'a str],
    text: &'a mut String,
}

impl Series<'_> {
    /// The only series of a metric without labels; nothing for `None`.
    pub fn set(&mut self, value: impl Into<Option<u64>>) {
        if let Some(value) = value.into() {
            self.add(&[], value);
        }
    }

    /// A series, by the values of its labels.
    pub fn add(&mut self, labels: &[&dyn Display], value: impl Display) {
        self.line("", &self.pairs(labels), value);
    }

    /// The series of a histogram.
    pub fn add_histogram(&mut self, labels: &[&dyn Display], histogram: &Histogram) {
        let (mut pairs, mut count) = (self.pairs(labels), 0);
        let bounds = BOUNDS_MICROS.iter().map(|micros| (*micros as f64 / 1e6).to_string()).chain(["+Inf".to_owned()]);
        for (bound, more) in bounds.zip(histogram.counts) {
            count += more;
            pairs.push(format!("le=\"{bound}\""));
            self.line("_bucket", &pairs, count);
            pairs.pop();
        }
        self.line("_sum", &pairs, histogram.sum_micros as f64 / 1e6);
        self.line("_count", &pairs, count);
    }

    fn pairs(&self, values: &[&dyn Display]) -> Vec<String> {
        assert_eq!(values.len(), self.labels.len(), "{} has a value for each of its labels", self.name);
        let escape = |value: &dyn Display| value.to_string().replace('\\', r"\\").replace('"', "\\\"").replace('\n', r"\n");
        self.labels.iter().zip(values).map(|(label, value)| format!("{label}=\"{}\"", escape(value))).collect()
    }

    fn line(&mut self, suffix: &str, pairs: &[String], value: impl Display) {
        let labels = if pairs.is_empty() { String::new() } else { format!("{{{}}}", pairs.join(",")) };
        writeln!(self.text, "{}{suffix}{labels} {value}", self.name).expect("a string takes every write");
    }
}

/// Counts of durations.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Histogram {
    counts: [u64; BOUNDS_MICROS.len() + 1],
    sum_micros: u64,
}

impl Histogram {
    /// Counts a duration.
    #[inline]
    pub fn observe(&mut self, micros: u64) {
        self.counts[BOUNDS_MICROS.iter().take_while(|bound| **bound < micros).count()] += 1;
        self.sum_micros = self.sum_micros.wrapping_add(micros);
    }

    /// Adds what another one counted.
    pub fn merge(&mut self, other: &Histogram) {
        self.counts.iter_mut().zip(other.counts).for_each(|(count, more)| *count += more);
        self.sum_micros = self.sum_micros.wrapping_add(other.sum_micros);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn buckets_are_cumulative_and_include_their_bound_and_labels_are_escaped() {
        let mut histogram = Histogram::default();
        [100, 101, 9_000_000].into_iter().for_each(|micros| histogram.observe(micros));
        let text = render(&[Metric::histogram("t", &["a"], "Time.", |times, out| out.add_histogram(&[&"\"\\\n"], times))], &histogram);
        for (bound, count) in [("0.000025", 0), ("0.0001", 1), ("0.00025", 2), ("5", 2), ("+Inf", 3)] {
            assert!(text.contains(&format!(r#"t_bucket{{a="\"\\\n",le="{bound}"}} {count}"#)), "{text}");
        }
        assert!(text.contains(r#"t_sum{a="\"\\\n"} 9.000201"#), "{text}");
    }
}
