//! TLS on real processes: accepted and rejected certificates, reloads, and malformed handshakes.

mod config_file;
mod hostile;
mod listeners;
mod peers;
mod programs;
mod refusals;
mod reload;
mod users;
