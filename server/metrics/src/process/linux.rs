//! CPU, memory, file descriptor and network metrics from `/proc`.
//!
//! A value that cannot be read keeps its previous state, so a scrape never fails because of `/proc`.

use super::advance;
use crate::registrar::Registrar;
use procfs::process::{Limit, LimitValue, Process};
use prometheus::{Counter, Gauge, IntGauge};

#[derive(Debug)]
pub(super) struct KernelMetrics {
    cpu_seconds: Counter,
    resident_bytes: IntGauge,
    virtual_bytes: IntGauge,
    virtual_max_bytes: Gauge,
    start_time: Gauge,
    open_fds: IntGauge,
    max_fds: IntGauge,
    fd_used: IntGauge,
    fd_limit: IntGauge,
    received_bytes: Counter,
    sent_bytes: Counter,
}

impl KernelMetrics {
    pub(super) fn new(to: &Registrar<'_>) -> Self {
        KernelMetrics {
            cpu_seconds: to.float_counter("process_cpu_seconds_total", "CPU time used, in seconds."),
            resident_bytes: to.gauge("process_resident_memory_bytes", "Resident memory size."),
            virtual_bytes: to.gauge("process_virtual_memory_bytes", "Virtual memory size."),
            virtual_max_bytes: to.float_gauge("process_virtual_memory_max_bytes", "Virtual memory limit."),
            start_time: to.float_gauge("process_start_time_seconds", "Process start time, as Unix time."),
            open_fds: to.gauge("process_open_fds", "Open file descriptors."),
            max_fds: to.gauge("process_max_fds", "File descriptor limit."),
            fd_used: to.gauge("os_fd_used", "Open file descriptors."),
            fd_limit: to.gauge("os_fd_limit", "File descriptor limit."),
            received_bytes: to.float_counter(
                "process_network_receive_bytes_total",
                "Bytes received in this network namespace.",
            ),
            sent_bytes: to.float_counter(
                "process_network_transmit_bytes_total",
                "Bytes sent in this network namespace.",
            ),
        }
    }

    pub(super) fn refresh(&self) {
        let Ok(process) = Process::myself() else { return };
        if let Ok(stat) = process.stat() {
            let seconds = |ticks: u64| ticks as f64 / procfs::ticks_per_second() as f64;
            advance(&self.cpu_seconds, seconds(stat.utime + stat.stime));
            self.virtual_bytes.set(gauge(stat.vsize));
            if let Ok(boot_s) = procfs::boot_time_secs() {
                self.start_time.set(boot_s as f64 + seconds(stat.starttime));
            }
        }
        // The `rss` of `stat` can lag by many pages per CPU.
        if let Some(resident_kib) = process.status().ok().and_then(|status| status.vmrss) {
            self.resident_bytes.set(gauge(resident_kib * 1024));
        }
        if let Ok(count) = process.fd_count() {
            // Leaves out the descriptor that `process` itself holds.
            let open = gauge(count.saturating_sub(1) as u64);
            self.open_fds.set(open);
            self.fd_used.set(open);
        }
        if let Ok(limits) = process.limits() {
            self.max_fds.set(gauge(soft(limits.max_open_files)));
            self.fd_limit.set(gauge(soft(limits.max_open_files)));
            self.virtual_max_bytes.set(soft(limits.max_address_space) as f64);
        }
        let netstat = std::fs::read_to_string("/proc/self/net/netstat");
        if let Some((received, sent)) = netstat.ok().as_deref().and_then(network_bytes) {
            advance(&self.received_bytes, received);
            advance(&self.sent_bytes, sent);
        }
    }
}

fn gauge(value: u64) -> i64 {
    value.try_into().unwrap_or(i64::MAX)
}

fn soft(limit: Limit) -> u64 {
    match limit.soft_limit {
        LimitValue::Unlimited => u64::MAX,
        LimitValue::Value(value) => value,
    }
}

/// Bytes received and sent, from `net/netstat`, which the procfs crate does not parse: an `IpExt:` line of
/// names, and one of values.
fn network_bytes(text: &str) -> Option<(f64, f64)> {
    let mut lines = text.lines().filter_map(|line| line.strip_prefix("IpExt:"));
    let names = lines.next()?;
    let values = lines.next()?;
    let value = |wanted| {
        let mut pairs = names.split_ascii_whitespace().zip(values.split_ascii_whitespace());
        pairs.find(|(name, _)| *name == wanted)?.1.parse().ok()
    };
    Some((value("InOctets")?, value("OutOctets")?))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn network_counters_are_found_by_name() {
        let netstat = "TcpExt: A B\nTcpExt: 1 2\nIpExt: X InOctets OutOctets\nIpExt: 9 10 20\n";
        assert_eq!(network_bytes(netstat), Some((10.0, 20.0)));
        assert_eq!(network_bytes("IpExt: X\n"), None);
    }
}
