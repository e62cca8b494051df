//! Finds a request's route and applies its rules.

mod calls;
mod record;
mod redirects;
pub mod request;
mod rules;
mod visit;
pub mod visitor;
