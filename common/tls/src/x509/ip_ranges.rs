//! The IP ranges of a name constraint.
//!
//! Go searches a sorted list and compares one candidate. That is plain containment unless a range has host
//! bits set or maps IPv4 into IPv6; for those, only the same search gives the same verdict.

use super::alt_names::address;
use std::net::IpAddr;

/// An address, which may have host bits set, and the number of those bits.
#[derive(Clone, Copy, Debug)]
pub(super) struct IpRange {
    start: IpAddr,
    host_bits: u32,
}

impl IpRange {
    /// Parses an address followed by its mask.
    pub(super) fn parse(octets: &[u8]) -> Option<IpRange> {
        let (start, mask) = octets.split_at(octets.len() / 2);
        let start = address(start).filter(|_| start.len() == mask.len())?;
        let host_mask = mask.iter().fold(0u128, |bits, byte| bits << 8 | u128::from(!byte));
        let host_bits = host_mask.trailing_ones();
        (host_bits == host_mask.count_ones()).then_some(IpRange { start, host_bits })
    }

    fn contains(&self, address: IpAddr) -> bool {
        let difference = match (self.start.to_canonical(), address.to_canonical()) {
            (IpAddr::V4(start), IpAddr::V4(address)) => u128::from(start.to_bits() ^ address.to_bits()),
            (IpAddr::V6(start), IpAddr::V6(address)) => start.to_bits() ^ address.to_bits(),
            _ => return false,
        };
        difference & !self.host_mask() == 0
    }

    fn host_mask(&self) -> u128 {
        u128::MAX.unbounded_shr(128 - self.host_bits)
    }

    fn end(&self) -> IpAddr {
        match self.start {
            IpAddr::V4(start) => IpAddr::V4((start.to_bits() | self.host_mask() as u32).into()),
            IpAddr::V6(start) => IpAddr::V6((start.to_bits() | self.host_mask()).into()),
        }
    }
}

/// Ranges in order, without those that lie within their predecessor.
#[derive(Debug, Default)]
pub(super) struct IpRanges(Vec<IpRange>);

impl IpRanges {
    pub(super) fn new(mut ranges: Vec<IpRange>) -> IpRanges {
        ranges.sort_by_key(|range| (range.start, std::cmp::Reverse(range.host_bits)));
        ranges.dedup_by(|next, kept| {
            next.start.is_ipv4() == kept.start.is_ipv4()
                && kept.contains(next.start)
                && kept.contains(next.end())
        });
        IpRanges(ranges)
    }

    /// Whether a range contains `address`, by Go's search; `None` if there are no ranges.
    pub(super) fn contain(&self, address: IpAddr) -> Option<bool> {
        let (v4, v6) = self.0.split_at(self.0.partition_point(|range| range.start.is_ipv4()));
        let family = if address.is_ipv4() { v4 } else { v6 };
        let candidate = family.partition_point(|range| range.start <= address).saturating_sub(1);
        (!self.0.is_empty()).then(|| family.get(candidate).is_some_and(|range| range.contains(address)))
    }
}
