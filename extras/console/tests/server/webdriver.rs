//! The few commands of [WebDriver](https://www.w3.org/TR/webdriver2/) that the tests use. Each is one JSON
//! request. The client libraries would add twenty crates to every build of the tests.

use crate::console::Outcome;
use bytes::Bytes;
use http::{Method, Request};
use http_body_util::{BodyExt, Full};
use hyper_util::{
    client::legacy::{self, connect::HttpConnector},
    rt::TokioExecutor,
};
use serde_json::{Value, json};

/// The characters by which WebDriver names special keys.
pub(crate) mod key {
    /// Releases the modifier keys.
    pub(crate) const RELEASE: &str = "\u{e000}";
    pub(crate) const ENTER: &str = "\u{e007}";
    pub(crate) const CONTROL: &str = "\u{e009}";
    pub(crate) const ESCAPE: &str = "\u{e00c}";
    pub(crate) const END: &str = "\u{e010}";
    pub(crate) const RIGHT: &str = "\u{e014}";
    pub(crate) const DOWN: &str = "\u{e015}";
}

/// The field of a response that holds the id of an element.
const ELEMENT_ID: &str = "element-6066-11e4-a52e-4f735466cecf";

/// A URL of the driver, below which it takes commands.
#[derive(Clone)]
struct Resource {
    http: legacy::Client<HttpConnector, Full<Bytes>>,
    url: String,
}

impl Resource {
    /// Sends a command, which is a POST if it has `parameters`, and returns its result.
    async fn send(&self, command: &str, parameters: Option<Value>) -> Outcome<Value> {
        let method = if parameters.is_some() { Method::POST } else { Method::GET };
        let body = Full::from(parameters.map(|parameters| parameters.to_string()).unwrap_or_default());
        let request = Request::builder().method(method).uri(format!("{}/{command}", self.url)).body(body)?;
        let (head, body) = self.http.request(request).await?.into_parts();
        let mut response: Value = serde_json::from_slice(&body.collect().await?.to_bytes())?;
        let result = response["value"].take();
        if head.status.is_success() {
            Ok(result)
        } else {
            Err(format!("{command}: {}", result["message"]).into())
        }
    }

    /// The resource below `collection` that `id` names.
    fn child(&self, collection: &str, id: &Value) -> Outcome<Resource> {
        let id = id.as_str().ok_or("the driver has returned no id")?;
        Ok(Resource { http: self.http.clone(), url: format!("{}/{collection}/{id}", self.url) })
    }
}

/// A session, which has one browser.
pub(crate) struct Client(Resource);

impl Client {
    /// Starts a session of the driver at `url`.
    pub(crate) async fn connect(url: String, capabilities: &Value) -> Outcome<Client> {
        let driver = Resource { http: legacy::Client::builder(TokioExecutor::new()).build_http(), url };
        let parameters = json!({ "capabilities": { "alwaysMatch": capabilities } });
        let session = driver.send("session", Some(parameters)).await?;
        Ok(Client(driver.child("session", &session["sessionId"])?))
    }

    /// Runs a command whose result is of no interest.
    pub(crate) async fn run(&self, command: &str, parameters: Value) -> Outcome {
        self.0.send(command, Some(parameters)).await.map(drop)
    }

    pub(crate) async fn goto(&self, url: &str) -> Outcome {
        self.run("url", json!({ "url": url })).await
    }

    pub(crate) async fn back(&self) -> Outcome {
        self.run("back", json!({})).await
    }

    pub(crate) async fn forward(&self) -> Outcome {
        self.run("forward", json!({})).await
    }

    pub(crate) async fn refresh(&self) -> Outcome {
        self.run("refresh", json!({})).await
    }

    pub(crate) async fn minimize_window(&self) -> Outcome {
        self.run("window/minimize", json!({})).await
    }

    pub(crate) async fn set_window_size(&self, width: u32, height: u32) -> Outcome {
        self.run("window/rect", json!({ "width": width, "height": height })).await
    }

    /// Runs `script` as the body of a function, and returns its result.
    pub(crate) async fn execute(&self, script: &str, arguments: Vec<Value>) -> Outcome<Value> {
        self.0.send("execute/sync", Some(json!({ "script": script, "args": arguments }))).await
    }

    /// The same for a script that passes its result to its last argument.
    pub(crate) async fn execute_async(&self, script: &str, arguments: Vec<Value>) -> Outcome<Value> {
        self.0.send("execute/async", Some(json!({ "script": script, "args": arguments }))).await
    }

    pub(crate) async fn find(&self, xpath: &str) -> Outcome<Element> {
        let found = self.0.send("element", Some(json!({ "using": "xpath", "value": xpath }))).await?;
        Ok(Element(self.0.child("element", &found[ELEMENT_ID])?))
    }

    pub(crate) async fn active_element(&self) -> Outcome<Element> {
        let found = self.0.send("element/active", None).await?;
        Ok(Element(self.0.child("element", &found[ELEMENT_ID])?))
    }
}

pub(crate) struct Element(Resource);

impl Element {
    pub(crate) async fn click(&self) -> Outcome {
        self.0.send("click", Some(json!({}))).await.map(drop)
    }

    pub(crate) async fn send_keys(&self, text: &str) -> Outcome {
        self.0.send("value", Some(json!({ "text": text }))).await.map(drop)
    }
}
