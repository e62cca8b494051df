//! Archives written by hand, and what a store makes of them.

mod common;
mod crash;
mod digests;
mod fuzz;
mod journal;
mod lifecycle;
mod load;
mod migrations;
mod policy;
mod steps;
mod tools;
mod verify;
