//! Model of a repair, with a crash after each disk operation.

mod crashes;
mod world;
