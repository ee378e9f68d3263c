//! The fake as a member that is cut off from its peers.

use super::Fake;
use tonic::{Request, Status, service::Interceptor};

pub fn refusal() -> Status {
    Status::unavailable("there is no connection available")
}

pub fn announces_retries<T>(request: &Request<T>) -> bool {
    request.metadata().get("oxetcd-retries").is_some_and(|value| value == "1")
}

impl Fake {
    /// Refuses the calls that announce their retries from now on, and ends such watch streams.
    pub fn isolate(&self) {
        let mut script = self.script();
        script.is_isolated = true;
        for stream in script.resumable.drain(..) {
            drop(stream.send(Err(refusal())));
        }
    }
}

impl Interceptor for Fake {
    fn call(&mut self, request: Request<()>) -> Result<Request<()>, Status> {
        let mut script = self.script();
        script.deadlines += usize::from(request.metadata().contains_key("grpc-timeout"));
        if script.is_isolated && announces_retries(&request) {
            script.refusals += 1;
            return Err(refusal());
        }
        Ok(request)
    }
}
