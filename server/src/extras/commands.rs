//! `etcd check-config` and `etcd check-move`, which must also check the settings of the other extras.

cfg_select! {
    feature = "diagnosis" => {
        use super::ExtrasConfig;
        use oxetcd_config::{Config, Exit, ExtraSettings};
        use oxetcd_preflight::{Problem, Server};

        /// Runs `etcd check-config` with the arguments after its name.
        pub fn check_config(args: &[String], env: &[(String, String)]) -> Exit {
            oxetcd_preflight::check_config(server(), args, env)
        }

        /// Runs `etcd check-move` with the arguments after its name.
        pub fn check_move(args: &[String], env: &[(String, String)]) -> Exit {
            oxetcd_preflight::check_move(server(), args, env)
        }

        fn server() -> Server {
            Server {
                table: ExtrasConfig::table(),
                parse: |args, env, notices, locate| {
                    let (config, extras) = Config::parse(args, env, notices, locate)?;
                    Ok((config, Box::new(move |config, is_online| problems(&extras, config, is_online))))
                },
            }
        }

        fn problems(extras: &ExtrasConfig, config: &Config, is_online: bool) -> Vec<Problem> {
            let mut problems = Vec::new();
            #[cfg(feature = "archive")]
            match extras.archive.as_ref().map(oxetcd_archive_member::PreparedArchive::new) {
                Some(Ok(archive)) if is_online => match archive.probe(config) {
                    Ok(warning) => problems.extend(warning.map(Problem::Warning)),
                    Err(error) => problems.push(Problem::NoBackups(error.to_string())),
                },
                Some(Err(error)) => problems.push(Problem::Refusal(error.to_string())),
                _ => {}
            }
            #[cfg(feature = "postgres")]
            if extras.datastore.endpoint.is_some() {
                if let Err(error) = oxetcd_postgres_member::check_no_raft_data(config) {
                    problems.push(Problem::Refusal(error.to_string()));
                }
                match oxetcd_postgres_member::check(&extras.datastore, config, is_online) {
                    Ok(warnings) => problems.extend(warnings.into_iter().map(|text| Problem::Warning(text.to_owned()))),
                    Err(error) => problems.push(Problem::Refusal(error.to_string())),
                }
            }
            problems
        }
    }
    _ => {
        use oxetcd_config::Exit;

        pub use self::{not_built as check_config, not_built as check_move};

        /// Stands for both commands.
        pub fn not_built(_: &[String], _: &[(String, String)]) -> Exit {
            let stderr = "check-config and check-move need a build with the cargo feature \"diagnosis\"\n".to_owned();
            Exit { code: 2, stderr, ..Exit::default() }
        }
    }
}
