//! Exhaustively checked protocol models; see [`locks`].

pub mod locks;
