//! What commands print. Pure: a view is plain data, which is its JSON, and a function from that to text.

pub mod busiest;
pub mod drain;
pub mod jobs;
pub mod promotion;
pub mod recovery;
pub mod shards;
pub mod status;
pub mod top;
pub mod undo;

use std::{collections::BTreeMap, fmt::Display};

/// The answer of each pod; none if it gave none.
pub type Nodes<T> = BTreeMap<String, Option<T>>;

pub trait View: serde::Serialize {
    /// Whole lines, for people.
    fn text(&self) -> String;
}

/// Rows in aligned columns.
fn columns<const N: usize>(rows: impl IntoIterator<Item = [String; N]>) -> String {
    let rows: Vec<_> = rows.into_iter().collect();
    let widths: [usize; N] = std::array::from_fn(|column| rows.iter().map(|row| row[column].chars().count()).max().unwrap_or(0));
    let line = |row: &[String; N]| row.iter().zip(widths).map(|(cell, width)| format!("{cell:width$}  ")).collect::<String>();
    rows.iter().map(|row| line(row).trim_end().to_owned() + "\n").collect()
}

fn table<const N: usize>(header: [&str; N], rows: impl Iterator<Item = [String; N]>) -> String {
    columns([header.map(str::to_owned)].into_iter().chain(rows))
}

/// A `Name: value` line for each value that is known.
fn fields<const N: usize>(all: [(&str, Option<String>); N]) -> String {
    columns(all.into_iter().filter_map(|(name, value)| Some([format!("{name}:"), value?])))
}

/// A list under a title, unless it is empty.
fn section(title: &str, items: impl IntoIterator<Item = impl Display>) -> String {
    let lines: String = items.into_iter().map(|item| format!("  {item}\n")).collect();
    if lines.is_empty() { lines } else { format!("\n{title}:\n{lines}") }
}

fn interval(torn: &strata_crds::TornInterval) -> String {
    format!("those from {} to {}", torn.from.0, torn.to.0)
}

/// What is unknown is a dash, never a zero.
fn cell(value: Option<impl Display>) -> String {
    value.map(|value| value.to_string()).filter(|text| !text.is_empty()).unwrap_or_else(|| "-".to_owned())
}

/// A fraction as whole percent.
fn percent(ratio: Option<f64>) -> String {
    cell(ratio.map(|ratio| format!("{:.0}%", ratio * 100.0)))
}

fn size(bytes: impl TryInto<u64>) -> String {
    cell(bytes.try_into().ok().map(indicatif::HumanBytes)).replace(' ', "")
}

#[cfg(test)]
mod tests;
