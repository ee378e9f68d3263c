//! Routes a path to its handler, as Go's router does.
//!
//! That router redirects a path that is not clean (`//`, `.`, `..`) to the clean one, for any method.

use http::{Method, Response, StatusCode};
use oxetcd_gotext::url::{clean_path, escape_path, unescape_path};
use oxetcd_transport::server::redirect;
use tonic::body::Body;

/// Parts of the API.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Area {
    Keys,
    Members,
    Machines,
    StoreStats,
    OwnStats,
    LeaderStats,
    Auth,
    Nowhere,
}

/// Each area with its path, and whether it has subpaths.
const AREAS: [(&str, Area, bool); 7] = [
    ("/v2/keys", Area::Keys, true),
    ("/v2/members", Area::Members, true),
    ("/v2/machines", Area::Machines, false),
    ("/v2/stats/store", Area::StoreStats, false),
    ("/v2/stats/self", Area::OwnStats, false),
    ("/v2/stats/leader", Area::LeaderStats, false),
    ("/v2/auth", Area::Auth, true),
];

/// Where a request goes.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct Route {
    pub(super) area: Area,
    /// The rest of the path, decoded.
    pub(super) rest: String,
}

/// The target of a redirect.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct Redirect(String);

/// Whether a path belongs to this API.
pub fn is_ours(path: &str) -> bool {
    path.strip_prefix("/v2").is_some_and(|rest| rest.starts_with('/'))
}

impl Route {
    /// Routes an encoded path and its query.
    ///
    /// # Errors
    /// A redirect, if the path is not clean.
    pub(super) fn of(path: &str, query: Option<&str>) -> Result<Route, Redirect> {
        // A path that cannot be decoded is treated as empty.
        let path = unescape_path(path).unwrap_or_default();
        let clean = clean_path(&path);
        if clean != path {
            let query = query.map(|query| format!("?{query}")).unwrap_or_default();
            return Err(Redirect(escape_path(&clean) + &query));
        }
        let found = AREAS.iter().find_map(|(at, area, deep)| {
            let rest = path.strip_prefix(at)?;
            (rest.is_empty() || *deep && rest.starts_with('/')).then(|| (*area, rest.to_owned()))
        });
        let (area, rest) = found.unwrap_or((Area::Nowhere, String::new()));
        Ok(Route { area, rest })
    }
}

impl Redirect {
    /// The response, whose status is 301 as in etcd 3.5.
    pub(super) fn answer(&self, method: &Method) -> Response<Body> {
        redirect(method, StatusCode::MOVED_PERMANENTLY, &self.0)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn route(path: &str) -> (Area, String) {
        Route::of(path, None).map(|route| (route.area, route.rest)).unwrap_or((Area::Nowhere, "moved".into()))
    }

    #[test]
    fn paths_are_routed() {
        for (path, area, rest) in [
            ("/v2/keys", Area::Keys, ""),
            ("/v2/keys/a%20b/", Area::Keys, "/a b/"),
            ("/v2/keys/a%2Fb+c", Area::Keys, "/a/b+c"),
            ("/v2/keysx", Area::Nowhere, ""),
            ("/v2/members/leader", Area::Members, "/leader"),
            ("/v2/machines", Area::Machines, ""),
            ("/v2/machines/", Area::Nowhere, ""),
            ("/v2/stats/store", Area::StoreStats, ""),
            ("/v2/nosuch", Area::Nowhere, ""),
            ("/v2/keys//a", Area::Nowhere, "moved"),
        ] {
            assert_eq!(route(path), (area, rest.to_owned()), "{path}");
        }
        assert!(is_ours("/v2/x") && !is_ours("/v2") && !is_ours("/v2x") && !is_ours("/version"));
    }

    #[test]
    fn unclean_paths_are_redirected() {
        let moved = |path, query| Route::of(path, query).err().map(|to| to.0);
        assert_eq!(moved("/v2/keys//a/", Some("x=1")).as_deref(), Some("/v2/keys/a/?x=1"));
        assert_eq!(moved("/v2/keys/a/../b%20c", None).as_deref(), Some("/v2/keys/b%20c"));
    }
}
