//! A run as plain data: its options and its faults. [`generate`] draws them from a seed before anything happens.

pub(crate) mod fault;
mod generate;
pub(crate) mod options;
pub(crate) mod run;
pub(crate) mod setback;
pub(crate) mod steps;
