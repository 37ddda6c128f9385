//! The daemon keeps its watches and its socket up to date, and does not take a slow save for a deletion.
