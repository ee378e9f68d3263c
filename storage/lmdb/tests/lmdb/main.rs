//! What only this engine has. The contract is a program of its own, because it starts child processes.

mod files;
mod long_values;
