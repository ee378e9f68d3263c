//! The database of our server, and the faults that hit both between two steps. None may change any later
//! response.

use anyhow::Result;
use oxetcd_testkit::{FaultyPostgres, Member, Postgres, Signal};
use std::{cell::RefCell, collections::BTreeMap, thread::sleep, time::Duration};

/// Steps between two faults.
const FAULT_INTERVAL: usize = 100;
/// Longer than the election timeout.
const PAUSE: Duration = Duration::from_millis(700);
/// A member has recovered once this many probes in a row succeed. Its connections for records recover by
/// themselves.
const PROBES: usize = 15;
const PROBE_INTERVAL: Duration = Duration::from_millis(100);

pub(super) enum Database {
    Reliable(Postgres),
    /// With the number of faults of each kind.
    Faulty(Box<RefCell<(FaultyPostgres, BTreeMap<&'static str, usize>)>>),
}

impl Database {
    pub(super) fn new(postgres: Postgres, has_faults: bool) -> Database {
        match has_faults {
            true => {
                Database::Faulty(Box::new(RefCell::new((FaultyPostgres::new(postgres), BTreeMap::new()))))
            }
            false => Database::Reliable(postgres),
        }
    }

    /// A URL with a new schema.
    pub(super) fn url(&self) -> String {
        match self {
            Database::Reliable(postgres) => postgres.url(),
            Database::Faulty(faulty) => faulty.borrow().0.url(),
        }
    }

    /// Injects the fault that is due before step `number`, and waits until `server` has recovered.
    pub(super) fn before_step(&self, number: usize, server: &Member) -> Result<()> {
        let Database::Faulty(faulty) = self else { return Ok(()) };
        if number % FAULT_INTERVAL != FAULT_INTERVAL / 2 {
            return Ok(());
        }
        let (postgres, counts) = &mut *faulty.borrow_mut();
        let turn = number / FAULT_INTERVAL % 4;
        let kind = if turn == 1 {
            server.process().signal(Signal::STOP);
            sleep(PAUSE);
            server.process().signal(Signal::CONT);
            "pauses"
        } else if turn == 2 && postgres.fail_over() {
            "promotions"
        } else {
            postgres.cut_connections();
            "cut connections"
        };
        *counts.entry(kind).or_default() += 1;
        let probe = |_| {
            sleep(PROBE_INTERVAL);
            server.is_serving()
        };
        Ok(server.process().wait_until(|| (0..PROBES).all(probe).then_some(()))?)
    }

    /// Prints how many faults there were.
    pub(super) fn report(&self) {
        if let Database::Faulty(faulty) = self {
            println!("faults: {:?}", faulty.borrow().1);
        }
    }
}
