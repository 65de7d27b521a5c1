//! The planner against golden scripts and against random clusters.

mod copies;
mod golden;
mod load;
mod property;
mod world;
