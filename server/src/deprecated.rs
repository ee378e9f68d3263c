//! The API of earlier releases, implemented with the current API. Nothing in this workspace uses it.

use crate::Member;
use oxetcd_config::Config;
use oxetcd_storage::EngineFactory;
use std::sync::Arc;

impl Member {
    #[deprecated(note = "use `Member::launch`")]
    #[doc(hidden)]
    pub async fn start(config: Config) -> Result<Member, String> {
        Member::launch(config).await.map_err(|error| error.to_string())
    }

    #[deprecated(note = "use `Member::launch_with`")]
    #[doc(hidden)]
    pub async fn start_with(config: Config, engine: Arc<dyn EngineFactory>) -> Result<Member, String> {
        Member::launch_with(config, engine).await.map_err(|error| error.to_string())
    }

    #[deprecated(note = "use `Member::shutdown`")]
    #[doc(hidden)]
    pub async fn stop(self) -> Result<(), String> {
        self.shutdown().await.map_err(|error| error.to_string())
    }
}
