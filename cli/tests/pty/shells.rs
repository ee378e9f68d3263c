//! The completion scripts, in the shells that they are for. The test of a missing shell is skipped.

use super::{deadline::OutputInTime as _, server::ETCDCTL, terminal::Terminal};
use oxetcd_testkit::require_program;
use std::{
    fs,
    path::Path,
    process::{Command, Stdio},
};
use tempfile::TempDir;

/// `PATH` with etcdctl first.
fn path() -> String {
    let folder = Path::new(ETCDCTL).parent().expect("a program is in a folder").display();
    format!("{folder}:{}", std::env::var("PATH").unwrap_or_default())
}

fn script(shell: &str) -> String {
    let output =
        Command::new(ETCDCTL).args(["completion", shell]).output_in_time().expect("etcdctl can be started");
    assert!(output.status.success());
    String::from_utf8(output.stdout).expect("scripts are text")
}

/// A shell on a terminal, in a directory of its own.
fn open(shell: &str, args: &[&str], folder: &TempDir) -> Terminal {
    let home = folder.path().to_str().expect("a path is text");
    let environment =
        [("PATH", &*path()), ("TERM", "dumb"), ("PS1", "$ "), ("HOME", home), ("ZDOTDIR", home)];
    Terminal::run(shell, args, folder.path(), &environment)
}

/// Waits until the shell has run all earlier input.
fn settle(terminal: &mut Terminal) {
    // The quotes keep the echoed input from matching the expected output.
    terminal.press("echo do''ne\n");
    terminal.expect("done\r\n");
    terminal.expect("$ ");
}

/// Types `typed` and TAB, expects the completion `rest`, and clears the line.
fn completes(terminal: &mut Terminal, typed: &str, rest: &str) {
    terminal.press(typed);
    terminal.expect(typed);
    terminal.press("\t");
    terminal.expect(rest);
    terminal.press("\x15");
}

#[test]
fn bash_completes() {
    if !require_program("bash", &["--version"]) {
        return;
    }
    let folder = TempDir::with_prefix("bash-").expect("a folder can be made");
    let mut terminal = open("bash", &["--norc", "--noprofile", "-i"], &folder);
    terminal.press("source <(etcdctl completion bash)\n");
    settle(&mut terminal);
    completes(&mut terminal, "etcdctl mem", "ber ");
    completes(&mut terminal, "etcdctl member pro", "mote ");
    completes(&mut terminal, "etcdctl get key --keys-o", "nly ");
    completes(&mut terminal, "etcdctl get key --order=D", "ESCEND ");
    completes(&mut terminal, "etcdctl --write-out js", "on ");
    for flags in
        ["--endpoints=127.0.0.1:2379", "--endpoints http://[::1]:1,b:2", "--user a@b:", "--password="]
    {
        completes(&mut terminal, &format!("etcdctl {flags} mem"), "ber ");
    }
    // A completed command runs.
    terminal.press("etcdctl vers\t\n");
    terminal.expect("etcdctl version: 3");
}

#[test]
#[ignore = "full tier"]
fn zsh_completes() {
    if !require_program("zsh", &["--version"]) {
        return;
    }
    let folder = TempDir::with_prefix("zsh-").expect("a folder can be made");
    // Both documented installations: sourced, and autoloaded from `fpath`.
    for found in [false, true] {
        let mut terminal = open("zsh", &["-f", "-i"], &folder);
        if found {
            fs::write(folder.path().join("_etcdctl"), script("zsh")).expect("a file can be written");
            terminal.press("fpath=($PWD $fpath)\n");
        }
        terminal.press("autoload -U compinit; compinit -u -D\n");
        if !found {
            terminal.press("source <(etcdctl completion zsh)\n");
        }
        settle(&mut terminal);
        completes(&mut terminal, "etcdctl mem", "ber ");
        completes(&mut terminal, "etcdctl member pro", "mote ");
        completes(&mut terminal, "etcdctl get key --keys-o", "nly ");
        completes(&mut terminal, "etcdctl get key --order=D", "ESCEND ");
        terminal.press("etcdctl vers\t\n");
        terminal.expect("etcdctl version: 3");
    }
}

#[test]
fn fish_completes() {
    if !require_program("fish", &["--version"]) {
        return;
    }
    let folder = TempDir::with_prefix("fish-").expect("a folder can be made");
    fs::write(folder.path().join("some-file"), "").expect("a file can be written");
    let offered = |typed: &str| {
        let ask = format!("etcdctl completion fish | source; complete -C '{typed}'");
        let output = Command::new("fish")
            .args(["--no-config", "-c", &ask])
            .env("PATH", path())
            .env("HOME", folder.path())
            .current_dir(folder.path())
            .stdin(Stdio::null())
            .output_in_time()
            .expect("fish can be started");
        String::from_utf8(output.stdout).expect("words are text").trim_end().to_owned()
    };
    assert_eq!(offered("etcdctl mem").split('\t').next(), Some("member"));
    assert_eq!(offered("etcdctl member pro").split('\t').next(), Some("promote"));
    assert_eq!(offered("etcdctl get key --keys-o").split('\t').next(), Some("--keys-only"));
    assert_eq!(offered("etcdctl get key --order=D"), "--order=DESCEND");
    let commands = offered("etcdctl alarm ");
    let commands: Vec<_> = commands.lines().filter_map(|line| line.split('\t').next()).collect();
    assert_eq!(commands, ["disarm", "list"], "no files, and nothing else");
    assert_eq!(offered("etcdctl snapshot save some-"), "some-file");
}

/// Checks the script's structure and required parts, without running PowerShell.
#[test]
fn powershell_script_is_well_formed() {
    let script = script("powershell");
    for part in [
        "Register-ArgumentCompleter -Native -CommandName etcdctl -ScriptBlock {",
        "param($wordToComplete, $commandAst, $cursorPosition)",
        "etcdctl __complete @typed",
        "[System.Management.Automation.CompletionResult]::new(",
    ] {
        assert!(script.contains(part), "{part} is missing:\n{script}");
    }
    let mut open = Vec::new();
    for character in script.chars() {
        match character {
            '(' => open.push(')'),
            '{' => open.push('}'),
            '[' => open.push(']'),
            ')' | '}' | ']' => assert_eq!(open.pop(), Some(character), "{script}"),
            _ => {}
        }
    }
    assert!(open.is_empty(), "{open:?} is missing at the end");
    // The script passes `""` for an empty word.
    let output = Command::new(ETCDCTL).args(["__complete", "alarm", "\"\""]).output_in_time();
    let offered = output.expect("etcdctl can be started").stdout;
    assert!(String::from_utf8_lossy(&offered).starts_with("disarm\t"));
}
