//! The tests of server processes. They are one program, so the generic code of their clients compiles once.

mod access;
mod cluster;
mod console;
mod operator;
mod power;
mod support;
