//! Every storage driver and the volumes, on the real kernel.

mod choice;
mod common;
mod disk_reserve;
mod drivers;
mod files;
mod fuzz;
mod long_names;
mod overlay;
mod volumes;
