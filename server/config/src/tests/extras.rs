//! A build reads the flags of its extras, and refuses those of the extras that it lacks.

use crate::{Config, ConfigError, ExtraSettings, Group, Settings, Table, flags};
use oxetcd_logging::Notice;

flags! {
    FLAGS:
    /// The colour.
    COLOUR: Text = "colour", "red";
}

#[derive(Debug)]
struct Colour(String);

impl ExtraSettings for Colour {
    fn table() -> Table {
        const EXTRAS: &[Group] = &[Group::new("Paint", FLAGS)];
        Table { extras: EXTRAS, features: &[("paint", &["colour"]), ("mail", &["mail-to"])] }
    }

    fn read(settings: &Settings, _: &mut Config, _: &mut Vec<Notice>) -> Result<Self, ConfigError> {
        Ok(Colour(settings.get(&COLOUR)))
    }
}

fn with_variable(name: &str, value: &str) -> Result<(Config, Colour), ConfigError> {
    Config::parse(&["etcd".to_owned()], &[(name.to_owned(), value.to_owned())], &mut Vec::new(), None)
}

#[test]
fn the_flags_of_a_built_extra_are_read() {
    assert_eq!(Config::parse_flags_with::<Colour>(["--colour=blue"]).unwrap().1.0, "blue");
    assert_eq!(with_variable("ETCD_COLOUR", "green").unwrap().1.0, "green");
    assert_eq!(with_variable("ETCD_NAME", "a").unwrap().1.0, "red");
    Config::validate_file::<Colour>(b"colour: blue").unwrap();
}

#[test]
fn the_flags_variables_and_keys_of_a_missing_extra_are_refused_by_name() {
    for (error, setting) in [
        (Config::parse_flags_with::<Colour>(["--mail-to", "me"]).unwrap_err(), "--mail-to"),
        (with_variable("ETCD_MAIL_TO", "me").unwrap_err(), "ETCD_MAIL_TO"),
        (Config::validate_file::<Colour>(b"name: a\nMail-To: me").unwrap_err(), "2: Mail-To"),
    ] {
        let expected = format!("{setting} needs a build with the cargo feature \"mail\"");
        assert!(error.to_string().ends_with(&expected), "{error}");
    }
    // These ask for nothing. Kubernetes sets variables such as the last one for a service named `etcd-mail-to`.
    with_variable("ETCD_MAIL_TO", "").unwrap();
    with_variable("ETCD_MAIL_TO", "false").unwrap();
    assert_eq!(Config::parse_flags_with::<Colour>(["--mail-to=false", "--colour=blue"]).unwrap().1.0, "blue");
    with_variable("ETCD_MAIL_TO_SERVICE_HOST", "10.0.0.1").unwrap();
    Config::validate_file::<Colour>(b"mail-to: ''").unwrap();
}
