//! The descriptor of `grpc.health.v1.Health`, for reflection. The service is not among etcd's .proto files.

use prost_types::{
    DescriptorProto, EnumDescriptorProto, EnumValueDescriptorProto, FieldDescriptorProto,
    FileDescriptorProto, FileDescriptorSet, MessageOptions, MethodDescriptorProto, ServiceDescriptorProto,
    field_descriptor_proto::{Label, Type},
};

const PACKAGE: &str = "grpc.health.v1";
const REQUEST: &str = "HealthCheckRequest";
const RESPONSE: &str = "HealthCheckResponse";

/// The service's one file.
pub(super) fn files() -> FileDescriptorSet {
    let method = |name: &str, input, output| MethodDescriptorProto {
        name: Some(name.into()),
        input_type: Some(full_name(input)),
        output_type: Some(full_name(output)),
        server_streaming: Some(name == "Watch"),
        ..Default::default()
    };
    let method = vec![
        method("Check", REQUEST, RESPONSE),
        method("List", "HealthListRequest", "HealthListResponse"),
        method("Watch", REQUEST, RESPONSE),
    ];
    let file = FileDescriptorProto {
        name: Some("grpc/health/v1/health.proto".into()),
        package: Some(PACKAGE.into()),
        syntax: Some("proto3".into()),
        message_type: vec![
            message(REQUEST, vec![field("service", 1, Type::String, None)]),
            check_response(),
            message("HealthListRequest", Vec::new()),
            list_response(),
        ],
        service: vec![ServiceDescriptorProto { name: Some("Health".into()), method, options: None }],
        ..Default::default()
    };
    FileDescriptorSet { file: vec![file] }
}

fn check_response() -> DescriptorProto {
    let values = ["UNKNOWN", "SERVING", "NOT_SERVING", "SERVICE_UNKNOWN"].into_iter().zip(0..);
    let value = values.map(|(name, number)| EnumValueDescriptorProto {
        name: Some(name.into()),
        number: Some(number),
        options: None,
    });
    let statuses = EnumDescriptorProto {
        name: Some("ServingStatus".into()),
        value: value.collect(),
        ..Default::default()
    };
    let status = field("status", 1, Type::Enum, Some(&nested(RESPONSE, "ServingStatus")));
    DescriptorProto { enum_type: vec![statuses], ..message(RESPONSE, vec![status]) }
}

/// A map is described as a list of entries.
fn list_response() -> DescriptorProto {
    let pair = vec![field("key", 1, Type::String, None), field("value", 2, Type::Message, Some(RESPONSE))];
    let options = Some(MessageOptions { map_entry: Some(true), ..Default::default() });
    let entry = DescriptorProto { options, ..message("StatusesEntry", pair) };
    let mut statuses =
        field("statuses", 1, Type::Message, Some(&nested("HealthListResponse", "StatusesEntry")));
    statuses.set_label(Label::Repeated);
    DescriptorProto { nested_type: vec![entry], ..message("HealthListResponse", vec![statuses]) }
}

fn message(name: &str, field: Vec<FieldDescriptorProto>) -> DescriptorProto {
    DescriptorProto { name: Some(name.into()), field, ..Default::default() }
}

fn field(name: &str, number: i32, kind: Type, type_name: Option<&str>) -> FieldDescriptorProto {
    FieldDescriptorProto {
        name: Some(name.into()),
        json_name: Some(name.into()),
        number: Some(number),
        label: Some(Label::Optional.into()),
        r#type: Some(kind.into()),
        type_name: type_name.map(full_name),
        ..Default::default()
    }
}

fn nested(parent: &str, name: &str) -> String {
    format!("{parent}.{name}")
}

fn full_name(name: &str) -> String {
    format!(".{PACKAGE}.{name}")
}
