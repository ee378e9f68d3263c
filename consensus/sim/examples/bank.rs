//! A replicated bank: whatever fails, no money appears or disappears.

use oxetcd_sim::{Check, Random, Replicated, Simulation};
use std::io;

struct Bank([u8; 4]);

impl Replicated for Bank {
    type Output = ();

    fn apply(&mut self, command: &[u8]) -> io::Result<()> {
        if let [from, to, amount] = *command {
            let amount = amount.min(self.0[usize::from(from)]);
            self.0[usize::from(from)] -= amount;
            self.0[usize::from(to)] += amount;
        }
        Ok(())
    }

    fn snapshot(&self) -> io::Result<Vec<u8>> {
        Ok(self.0.to_vec())
    }

    fn restore(&mut self, snapshot: &[u8]) -> io::Result<()> {
        self.0 = snapshot.try_into().map_err(io::Error::other)?;
        Ok(())
    }
}

fn main() -> Check {
    let transfer = |bank: &Bank, random: &mut Random| {
        assert_eq!(bank.0.iter().sum::<u8>(), 200);
        [4, 4, 20].map(|bound| random.below(bound) as u8).to_vec()
    };
    for seed in 0..100 {
        println!("{}", Simulation::replicated_with_outputs(|| Bank([50; 4]), transfer).run(seed)?.counts);
    }
    Ok(())
}
