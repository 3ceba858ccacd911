//! Headless Chromium, driven through chromedriver.

use std::io::{BufRead, BufReader, Read, Write};
use std::net::TcpStream;
use std::path::{Path, PathBuf};
use std::process::Command;

use harness::proc::{Port, Process, TEST_TIMEOUT, skipped, wait_until};
use serde_json::{Value, json};

/// Chromium resolves no name, and so reaches only 127.0.0.1.
const FLAGS: [&str; 9] = [
    "--headless",
    "--disable-gpu",
    "--disable-quic",
    "--no-first-run",
    "--disable-background-networking",
    "--disable-component-update",
    "--disable-sync",
    "--no-proxy-server",
    "--host-resolver-rules=MAP * ~NOTFOUND, EXCLUDE 127.0.0.1",
];

pub(crate) struct Browser {
    port: Port,
    session: String,
    _driver: Process,
}

fn on_path(program: &str) -> Option<PathBuf> {
    let path = std::env::var_os("PATH")?;
    let mut candidates = std::env::split_paths(&path).map(|folder| folder.join(program));
    candidates.find(|candidate| candidate.is_file())
}

impl Browser {
    /// Returns `None`, and notes the test as skipped, on a machine without Chromium.
    pub(crate) fn start(dir: &Path) -> Option<Self> {
        let (Some(chromium), Some(driver)) = (on_path("chromium"), on_path("chromedriver")) else {
            skipped("no Chromium on this machine (apt-get install chromium chromium-driver)");
            return None;
        };
        let port = Port::reserve();
        let mut command = Command::new(driver);
        command.arg(format!("--port={}", port.number()));
        let driver = Process::spawn("chromedriver", command, &dir.join("chromedriver.log"));
        wait_until("chromedriver", || TcpStream::connect(port.addr()).is_ok());
        let mut flags = FLAGS.map(str::to_owned).to_vec();
        flags.push(format!("--user-data-dir={}", dir.join("profile").display()));
        if nix::unistd::geteuid().is_root() {
            flags.push("--no-sandbox".to_owned());
        }
        let options = json!({
            "goog:chromeOptions": { "binary": chromium, "args": flags },
            "goog:loggingPrefs": { "browser": "ALL" },
        });
        let mut browser = Self { port, session: String::new(), _driver: driver };
        let session = browser.post("", &json!({ "capabilities": { "alwaysMatch": options } }));
        browser.session = format!("/{}", session["sessionId"].as_str().unwrap());
        Some(browser)
    }

    fn request(&self, method: &str, path: &str, body: &str) -> std::io::Result<Value> {
        let mut socket = TcpStream::connect(self.port.addr())?;
        socket.set_read_timeout(Some(TEST_TIMEOUT))?;
        let (session, length) = (&self.session, body.len());
        let head = format!("{method} /session{session}{path} HTTP/1.1\r\nHost: 127.0.0.1\r\n");
        socket.write_all(format!("{head}Content-Length: {length}\r\n\r\n{body}").as_bytes())?;
        let mut reader = BufReader::new(socket);
        let mut length = 0;
        for line in reader.by_ref().lines() {
            match line?.to_lowercase().split_once(':') {
                Some(("content-length", value)) => length = value.trim().parse().unwrap(),
                None if length > 0 => break,
                _ => {}
            }
        }
        let mut answer = vec![0; length];
        reader.read_exact(&mut answer)?;
        Ok(serde_json::from_slice::<Value>(&answer)?["value"].take())
    }

    #[track_caller]
    fn post(&self, path: &str, body: &Value) -> Value {
        let value = self.request("POST", path, &body.to_string()).unwrap();
        assert!(value.get("error").is_none(), "{path} {body}: {value}");
        value
    }

    #[track_caller]
    pub(crate) fn open(&self, url: &str) {
        self.post("/url", &json!({ "url": url }));
    }

    /// Evaluates an expression in the page.
    #[track_caller]
    pub(crate) fn evaluate(&self, expression: &str) -> Value {
        self.post("/execute/sync", &json!({ "script": format!("return {expression}"), "args": [] }))
    }

    /// The visible text of the first element that a selector finds, or an empty one.
    #[track_caller]
    pub(crate) fn text(&self, selector: &str) -> String {
        let element = format!("document.querySelector({})", json!(selector));
        let text =
            self.evaluate(&format!("{element}?.checkVisibility() ? {element}.innerText : ''"));
        text.as_str().unwrap().to_owned()
    }

    /// Clicks the link with this text. Retries, because an update may replace the link.
    #[track_caller]
    pub(crate) fn click(&self, text: &str) {
        wait_until(text, || {
            let query = json!({ "using": "link text", "value": text }).to_string();
            let found = self.request("POST", "/element", &query).unwrap();
            let id = found["element-6066-11e4-a52e-4f735466cecf"].as_str();
            id.is_some_and(|id| {
                self.request("POST", &format!("/element/{id}/click"), "{}").unwrap().is_null()
            })
        });
    }

    /// Sends a command of the domain `Emulation` of the DevTools protocol.
    #[track_caller]
    pub(crate) fn emulate(&self, command: &str, parameters: &Value) {
        let command = format!("Emulation.{command}");
        self.post("/goog/cdp/execute", &json!({ "cmd": command, "params": parameters }));
    }

    /// The console's messages since the last call. A violation of the content security policy is one.
    pub(crate) fn messages(&self) -> Value {
        self.post("/se/log", &json!({ "type": "browser" }))
    }
}

impl Drop for Browser {
    /// Ends Chromium, which would outlive its driver.
    fn drop(&mut self) {
        let _ = self.request("DELETE", "", "");
    }
}
