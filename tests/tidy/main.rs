//! Project rules that the compiler cannot check: dependencies, the core's isolation, file sizes and forbidden
//! text.

mod commands;
mod engine;
mod layering;
mod manifests;
mod platform;
mod sizes;
mod source;
mod text;
