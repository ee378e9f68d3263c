//! The parameters in the query of a URL.

use oxetcd_gotext::url::unescape_query;

/// The decoded values of the query parameter `name`. As in Go, pairs with a `;` or an invalid escape are
/// skipped.
pub fn parameters<'a>(query: &'a str, name: &'a str) -> impl Iterator<Item = String> {
    query.split('&').filter(|pair| !pair.contains(';')).filter_map(move |pair| {
        let (key, value) = pair.split_once('=').unwrap_or((pair, ""));
        unescape_query(value).ok().filter(|_| unescape_query(key).is_ok_and(|key| key == name))
    })
}

#[cfg(test)]
mod tests {
    use super::parameters;

    #[test]
    fn query_parameters_are_decoded_as_in_go() {
        let query = "exclude=data%5Fcorruption&%65xclude=a+b&exclude=%zz&exclude=a;b&other=c&exclude";
        assert_eq!(parameters(query, "exclude").collect::<Vec<_>>(), ["data_corruption", "a b", ""]);
    }
}
