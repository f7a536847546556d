//! Tests of the flake that do not need Nix.

mod builds;
mod first_hats;
mod lock;
mod operator_access;
mod sandbox;
