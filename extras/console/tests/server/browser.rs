//! A browser, driven as a user would: by labels and visible text. Every step waits until it can be done.

use crate::console::{
    Outcome,
    webdriver::{Client, Element},
};
use oxetcd_testkit::{Process, SLOT_COUNT, poll, require_program};
use rustix::process::{Pid, Signal, geteuid, kill_process_group};
use serde_json::{Value, json};
use std::{os::unix::process::CommandExt, path::Path, process::Command, sync::LazyLock, time::Duration};
use tempfile::TempDir;
use tokio::sync::{Semaphore, SemaphorePermit};

const PATIENCE: Duration = Duration::from_secs(60);
const FLAGS: [&str; 12] = [
    "--headless",
    "--disable-gpu",
    "--disable-software-rasterizer",
    // Each of these loads a page or a process that no test uses.
    "--disable-features=WebUIOmniboxPopup,WebUIOmniboxAimPopup,SpareRendererForSitePerProcess",
    "--disable-quic",
    "--disable-background-networking",
    "--disable-component-update",
    "--disable-sync",
    "--disable-dev-shm-usage",
    "--no-proxy-server",
    "--host-resolver-rules=MAP *.test 127.0.0.1, MAP * ~NOTFOUND, EXCLUDE 127.0.0.1",
    "--window-size=1400,1000",
];
/// In XPath: not behind a modal dialog.
const REACHABLE: &str = "[not(@hidden)][not(//dialog) or ancestor::dialog[not(following::dialog)]]";

static BROWSERS: LazyLock<Semaphore> = LazyLock::new(|| Semaphore::new(*SLOT_COUNT));

/// Repeats `attempt` until it succeeds or patience ends.
pub(crate) async fn eventually<T>(attempt: impl AsyncFn() -> Outcome<T>) -> Outcome<T> {
    poll::retry_async(PATIENCE, Duration::from_millis(40), attempt).await
}

/// chromedriver, which leads the process group of its browser.
pub(crate) struct Driver(Process);

impl Driver {
    pub(crate) fn group(&self) -> Pid {
        Pid::from_raw(self.0.pid().cast_signed()).expect("a process id is positive")
    }
}

impl Drop for Driver {
    fn drop(&mut self) {
        let _ = kill_process_group(self.group(), Signal::KILL);
    }
}

pub(crate) struct Browser {
    pub(crate) client: Client,
    pub(crate) driver: Driver,
    /// Profile and downloads.
    pub(crate) dir: TempDir,
    _turn: SemaphorePermit<'static>,
}

impl Browser {
    /// `None` where chromedriver is not installed.
    pub(crate) async fn start() -> Outcome<Option<Browser>> {
        Browser::start_with(None).await
    }

    /// A browser that presents the client certificate in the NSS database below `home`.
    pub(crate) async fn start_with(home: Option<&Path>) -> Outcome<Option<Browser>> {
        if !require_program("chromedriver", &["--version"]) {
            return Ok(None);
        }
        let turn = BROWSERS.acquire().await?;
        let port = oxetcd_testkit::free_port();
        let dir = tempfile::tempdir()?;
        let mut command = Command::new("chromedriver");
        command.arg(format!("--port={port}")).env("TMPDIR", dir.path()).process_group(0);
        command.envs(home.map(|home| ("HOME", home)));
        let driver = Driver(Process::spawn(command));
        // Chromium's sandbox does not start as root.
        let args: Vec<_> = FLAGS.into_iter().chain(geteuid().is_root().then_some("--no-sandbox")).collect();
        let prefs = json!({
            "download.default_directory": dir.path(),
            "credentials_enable_service": false,
            "profile.content_settings.exceptions.auto_select_certificate":
                { "https://127.0.0.1:*,*": { "setting": { "filters": [{}] } } },
        });
        let wanted =
            json!({ "acceptInsecureCerts": true, "goog:chromeOptions": { "args": args, "prefs": prefs } });
        let client =
            eventually(async || Client::connect(format!("http://127.0.0.1:{port}"), &wanted).await).await?;
        Ok(Some(Browser { client, driver, dir, _turn: turn }))
    }

    pub(crate) async fn open(&self, url: &str, page: &str) -> Outcome {
        self.client.goto(&format!("{url}/console/#{page}")).await
    }

    pub(crate) async fn eval(&self, expression: &str) -> Outcome<Value> {
        self.client.execute(&format!("return {expression}"), vec![]).await
    }

    /// Emulates what WebDriver cannot, such as a time zone or a phone's screen.
    pub(crate) async fn devtools(&self, command: &str, parameters: Value) -> Outcome {
        self.client.run("goog/cdp/execute", json!({ "cmd": command, "params": parameters })).await
    }

    /// The visible text of all elements that match `css`, with white space collapsed.
    pub(crate) async fn text(&self, css: &str) -> Outcome<String> {
        let text = self
            .eval(&format!("[...document.querySelectorAll({css:?})].map(e => e.innerText).join(' ')"))
            .await?;
        Ok(text.as_str().ok_or("no text")?.split_whitespace().collect::<Vec<_>>().join(" "))
    }

    async fn step(&self, what: String, attempt: impl AsyncFn() -> Outcome) -> Outcome {
        let Err(error) = eventually(attempt).await else { return Ok(()) };
        Err(format!("{what}: {error}; the page shows: {:.2000}", self.text("body").await?).into())
    }

    async fn until(&self, css: &str, text: &str, present: bool) -> Outcome {
        self.step(format!("{text:?} in {css} should be present: {present}"), async || {
            let shown = self.text(css).await?;
            if shown.contains(text) == present { Ok(()) } else { Err(format!("{shown:.500}").into()) }
        })
        .await
    }

    pub(crate) async fn sees(&self, css: &str, text: &str) -> Outcome {
        self.until(css, text, true).await
    }

    pub(crate) async fn sees_no(&self, css: &str, text: &str) -> Outcome {
        self.until(css, text, false).await
    }

    async fn act(&self, xpath: &str, action: impl AsyncFn(Element) -> Outcome) -> Outcome {
        let reachable = format!("{xpath}{REACHABLE}[not(ancestor::*[@aria-busy])]");
        self.step(xpath.to_owned(), async || action(self.client.find(&reachable).await?).await).await
    }

    /// Clicks the first button, link, option or row of the tree with this text.
    pub(crate) async fn click(&self, label: &str) -> Outcome {
        let xpath = format!(
            "//*[self::button or self::a or self::option or self::summary or @role='treeitem'][.='{label}' or @title='{label}' or @aria-label='{label}']"
        );
        self.act(&xpath, async |element| element.click().await).await
    }

    /// Replaces the content of a field by typing.
    pub(crate) async fn fill(&self, label: &str, text: &str) -> Outcome {
        const SELECT_ALL: &str = "\u{e009}a\u{e000}";
        self.act(&format!("//*[@aria-label='{label}']"), async |field| {
            field.send_keys(&format!("{SELECT_ALL}{text}")).await
        })
        .await
    }

    /// Chooses a file with this content in a file field.
    pub(crate) async fn upload(&self, label: &str, content: &[u8]) -> Outcome {
        let (_, path) = tempfile::NamedTempFile::new_in(self.dir.path())?.keep()?;
        std::fs::write(&path, content)?;
        self.act(&format!("//*[@aria-label='{label}']"), async |field| {
            field.send_keys(&path.to_string_lossy()).await
        })
        .await
    }

    /// The content of a finished download.
    pub(crate) async fn downloaded(&self, name: &str) -> Outcome<Vec<u8>> {
        eventually(async || {
            // The browser reserves the name with an empty file.
            let content = std::fs::read(self.dir.path().join(name))?;
            if content.is_empty() { Err("the file is empty".into()) } else { Ok(content) }
        })
        .await
    }

    pub(crate) async fn press(&self, keys: &str) -> Outcome {
        self.client.active_element().await?.send_keys(keys).await
    }

    /// Minimizes the window, which hides the tab.
    pub(crate) async fn hide(&self) -> Outcome {
        self.client.minimize_window().await?;
        self.holds("document.hidden").await
    }

    pub(crate) async fn show(&self) -> Outcome {
        self.client.set_window_size(1400, 1000).await?;
        self.holds("!document.hidden").await
    }

    /// Waits until a JavaScript expression is true.
    pub(crate) async fn holds(&self, expression: &str) -> Outcome {
        self.step(expression.to_owned(), async || {
            if self.eval(expression).await? == true { Ok(()) } else { Err("it is not true".into()) }
        })
        .await
    }

    pub(crate) async fn log_in(&self, user: &str, password: &str) -> Outcome {
        self.submit(&[("User", user), ("Password", password)]).await?;
        self.sees_no("dialog", "Log in").await
    }

    /// Fills in the open dialog and submits it.
    pub(crate) async fn submit(&self, fields: &[(&str, &str)]) -> Outcome {
        for (label, text) in fields {
            self.fill(label, text).await?;
        }
        self.act("//dialog//button[not(@type)][not(@disabled)]", async |button| Ok(button.click().await?))
            .await
    }

    /// Opens a dialog by its button, submits it, and waits until it has closed.
    pub(crate) async fn dialog(&self, button: &str, fields: &[(&str, &str)]) -> Outcome {
        self.click(button).await?;
        self.submit(fields).await?;
        self.sees_no("dialog:has(button[type])", " ").await
    }
}
