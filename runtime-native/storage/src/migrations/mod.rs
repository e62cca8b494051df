//! Finds what earlier releases have stored incorrectly. creel-engine has the list of migrations.

pub(crate) mod long_paths;
