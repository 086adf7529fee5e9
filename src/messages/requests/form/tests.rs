use super::*;
use crate::requests::{self, NamespaceParam, Parameters};
use std::collections::BTreeSet;

parameters! {
    Sample {
        namespace: NamespaceParam,
        data_id: String,
        group_name: Option<String>,
        page_size: Option<i32>,
        force: bool,
        healthy: Option<bool>,
        #[serde(deserialize_with = "required")]
        enabled: bool,
        #[serde(deserialize_with = "verbatim")]
        port: Option<u16>,
        #[serde(deserialize_with = "verbatim")]
        dry_run: bool,
        #[serde(deserialize_with = "content")]
        before: Option<String>,
    }
}

/// Parses `query`, followed by the required parameters.
fn parse_sample(query: &str) -> Result<Sample, ParameterError> {
    parse_query(&format!("{query}&dataId=d&enabled=1"))
}

fn parse_query(query: &str) -> Result<Sample, ParameterError> {
    let pairs: Vec<_> = query.split('&').filter_map(|pair| pair.split_once('=')).collect();
    Sample::parse(&|name| pairs.iter().find(|pair| pair.0 == name).map(|pair| pair.1))
}

#[test]
fn blank_and_unknown_parameters_are_ignored() {
    let expected = Sample { data_id: "d".to_owned(), enabled: true, ..Sample::default() };
    assert_eq!(parse_sample("groupName= &pageSize=&force=&healthy=&other=1"), Ok(expected));
    assert_eq!(parse_sample("dataId= "), Err(ParameterError::Missing("dataId")));
    assert_eq!(parse_query("dataId=d"), Err(ParameterError::Missing("enabled")));
}

#[test]
fn an_alias_applies_only_to_a_marked_field_that_is_absent() {
    for (query, id) in [
        ("", "public"),
        ("tenant=b", "b"),
        ("tenant=b&namespaceId= a", "a"),
        ("namespaceId=&namespaceId=a&tenant=b", "b"),
    ] {
        assert_eq!(parse_sample(query).unwrap().namespace.id(), id, "{query}");
    }
    assert_eq!(parse_sample("group=g").unwrap().group_name, None);
}

#[test]
fn only_verbatim_fields_reject_lenient_spellings() {
    let sample = parse_sample("force=On&healthy=N&pageSize= 7&before= ").unwrap();
    assert_eq!((sample.force, sample.healthy, sample.page_size), (true, Some(false), Some(7)));
    assert_eq!(sample.before.as_deref(), Some(" "));

    for (query, text) in [
        ("force=maybe", "Invalid boolean value [maybe]"),
        ("pageSize=1.5", "invalid pageSize: expected a whole number"),
        ("dryRun=1", "invalid dryRun: expected true or false"),
        ("dryRun=", "invalid dryRun: expected true or false"),
        ("port=", "invalid port: expected digits only"),
        ("port= 1", "invalid port: expected digits only"),
        ("port=65536", "invalid port: the number is too large"),
    ] {
        assert_eq!(parse_sample(query), Err(ParameterError::Invalid(text.to_owned())), "{query}");
    }
}

#[test]
fn encoding_omits_defaults_unless_they_are_required() {
    let sample = Sample {
        namespace: NamespaceParam::new("dev"),
        data_id: "d".to_owned(),
        healthy: Some(false),
        port: Some(0),
        ..Sample::default()
    };
    let pairs = sample.to_pairs().into_iter().map(|(name, value)| format!("{name}={value}"));
    let query = Vec::from_iter(pairs).join("&");

    assert_eq!(query, "namespaceId=dev&dataId=d&healthy=false&enabled=false&port=0");
    assert_eq!(parse_query(&query), Ok(sample));
}

#[test]
fn description_has_the_types_of_the_fields() {
    use ParamLocation::{Form, Query};
    use ParamType::{Flag, Integer, Text};

    let listed = Sample::list().into_iter().map(|it| (it.name, it.kind, it.required, it.location));
    let expected = [
        ("namespaceId", Text, false, Query),
        ("dataId", Text, true, Query),
        ("groupName", Text, false, Query),
        ("pageSize", Integer, false, Query),
        ("force", Flag, false, Query),
        ("healthy", Flag, false, Query),
        ("enabled", Flag, true, Query),
        ("port", Integer, false, Query),
        ("dryRun", Flag, false, Query),
        ("before", Text, false, Form),
    ];
    assert_eq!(Vec::from_iter(listed), expected);
}

#[test]
fn no_request_has_a_parameter_twice() {
    for request in requests::all() {
        let names = BTreeSet::from_iter(request.parameters.iter().map(|it| it.name));
        assert_eq!(names.len(), request.parameters.len(), "{:?}", request.routes);
    }
}
