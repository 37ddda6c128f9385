//! Hooks run the user's programs and never what another device sent.
