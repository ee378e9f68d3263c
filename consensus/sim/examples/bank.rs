//! A replicated bank: whatever fails, no money appears or disappears.

use bytes::Bytes;
use oxetcd_sim::{Check, Command, Context, Machine, Simulation};

struct Bank([u8; 4]);

impl Machine for Bank {
    fn request(&mut self, context: &mut Context<'_>) -> Check {
        let transfer = [4, 4, 20].map(|bound| context.random.below(bound) as u8);
        context.propose(transfer.to_vec());
        context.read();
        Ok(())
    }

    fn apply(&mut self, command: Command, _: &mut Context<'_>) -> Check {
        if let [from, to, amount] = command.data[..] {
            let amount = amount.min(self.0[usize::from(from)]);
            self.0[usize::from(from)] -= amount;
            self.0[usize::from(to)] += amount;
        }
        Ok(())
    }

    fn read(&mut self, _: u64, _: &mut Context<'_>) -> Check {
        assert_eq!(self.0.iter().sum::<u8>(), 200);
        Ok(())
    }

    fn snapshot(&self) -> Check<Bytes> {
        Ok(self.0.to_vec().into())
    }

    fn restore(&mut self, snapshot: Bytes) -> Check {
        self.0 = snapshot[..].try_into()?;
        Ok(())
    }
}

fn main() -> Check {
    for seed in 0..100 {
        println!("{}", Simulation::new(|| Bank([50; 4])).run(seed)?.counts);
    }
    Ok(())
}
