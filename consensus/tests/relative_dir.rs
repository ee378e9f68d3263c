//! A member that was opened by a relative path. The test has a process of its own, because it changes the
//! working directory.

use std::{env, error::Error, io, time::Duration};

use oxetcd_consensus::{Member, MemberConfig, Replicated};

struct Register(Vec<u8>);

impl Replicated for Register {
    type Output = ();

    fn apply(&mut self, command: &[u8]) -> io::Result<()> {
        self.restore(command)
    }

    fn snapshot(&self) -> io::Result<Vec<u8>> {
        Ok(self.0.clone())
    }

    fn restore(&mut self, snapshot: &[u8]) -> io::Result<()> {
        self.0 = snapshot.to_vec();
        Ok(())
    }
}

#[test]
fn a_member_keeps_working_in_another_working_directory() -> Result<(), Box<dyn Error>> {
    let [home, elsewhere] = [tempfile::tempdir()?, tempfile::tempdir()?];
    let mut config = MemberConfig::new(1, [1]);
    config.snapshot_entries = 1;
    env::set_current_dir(&home)?;
    let mut member = Member::open("data", config.clone(), Register(Vec::new()))?;
    env::set_current_dir(&elsewhere)?;
    member.propose("value")?;
    member.turn(Duration::ZERO, &mut ())?;
    drop(member);
    assert_eq!(elsewhere.path().read_dir()?.count(), 0);
    assert_eq!(Member::open(home.path().join("data"), config, Register(Vec::new()))?.state().0, b"value");
    Ok(())
}
