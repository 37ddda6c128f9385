//! Project rules that the compiler cannot check: dependencies, the core's isolation, size limits and forbidden
//! text.

mod engine;
mod growth;
mod layering;
mod manifests;
mod platform;
mod releases;
mod sizes;
mod source;
mod text;
