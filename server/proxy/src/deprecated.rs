//! Released items that have been replaced. They forward to their replacements.

use crate::{gateway, grpc};

#[deprecated(note = "use `oxetcd_transport::server::tcp`")]
#[doc(hidden)]
pub mod tcp {
    #[deprecated(note = "use `oxetcd_transport::server::tcp::listen`")]
    #[doc(hidden)]
    pub async fn listen(address: &str, reuse_port: bool) -> std::io::Result<tokio::net::TcpListener> {
        oxetcd_transport::server::tcp::listen(address, reuse_port).await
    }
}

impl gateway::Gateway {
    #[deprecated(note = "use `Gateway::listen`")]
    #[doc(hidden)]
    pub async fn bind(options: gateway::Options) -> Result<gateway::Gateway, String> {
        Self::listen(options).await.map_err(|error| error.to_string())
    }
}

impl grpc::Proxy {
    #[deprecated(note = "use `Proxy::listen`")]
    #[doc(hidden)]
    pub async fn bind(options: grpc::Options) -> Result<grpc::Proxy, String> {
        Self::listen(options).await.map_err(|error| error.to_string())
    }

    #[deprecated(note = "use `Proxy::with_leasing_prefix`")]
    #[doc(hidden)]
    pub fn with_leasing(self, prefix: String) -> Result<grpc::Proxy, String> {
        self.with_leasing_prefix(prefix).map_err(|error| error.to_string())
    }
}

#[cfg(test)]
mod tests {
    #![allow(deprecated)]

    use crate::{
        StartError,
        gateway::{Gateway, Options},
    };
    use oxetcd_transport::server::BindError;

    #[tokio::test]
    async fn deprecated_bind_returns_error_as_string() {
        let taken = crate::tcp::listen("127.0.0.1:0", false).await.expect("a free port");
        let listen = taken.local_addr().expect("an address").to_string();
        let options = Options {
            listen: listen.clone(),
            endpoints: vec!["127.0.0.1:0".into()],
            srv: Default::default(),
            trusted_ca_file: None,
            insecure_discovery: false,
            retry_delay: Default::default(),
        };
        let typed = Gateway::listen(options.clone()).await.err();
        assert!(matches!(typed, Some(StartError::Bind(BindError::Tcp { .. }))), "{typed:?}");
        let text = Gateway::bind(options).await.err();
        assert_eq!(text, Some(format!("listen tcp {listen}: bind: address already in use")));
    }
}
