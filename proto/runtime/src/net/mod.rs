//! Sockets and names: listening, resolving, and detecting a machine that has gone dark.

pub mod complaints;
pub mod listen;
pub mod names;
pub mod port_holder;
pub mod resolver;
pub mod silence;
