//! The planner against golden scripts and against random clusters.

mod golden;
mod load;
mod property;
mod world;
