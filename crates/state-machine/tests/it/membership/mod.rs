//! Scripts with membership changes, and properties of random changes.

mod random;
mod scripts;
