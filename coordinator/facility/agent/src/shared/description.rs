//! The OpenAPI description of the API for applications.

use axum::Json;
use axum::routing::{MethodRouter, get};
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD as BASE64;
use serde_json::{Value, json};
use utoipa::OpenApi as _;
use warifu_api::description::adjust_schemas;
use warifu_api::{API_VERSION, API_VERSION_HEADER};
use warifu_document::sample;

use crate::shared::api::Operations;

/// The path of the description. It holds no secret, so it needs no token.
pub(crate) const OPENAPI_PATH: &str = "/openapi.json";
/// The header with which an application of several facilities chooses one at a gateway.
pub(crate) const FACILITY_HEADER: &str = "warifu-facility";

/// Serves the description of the agent or gateway at `url`.
pub(crate) fn route(url: &str, at_gateway: bool) -> MethodRouter {
    let description = describe(url, at_gateway);
    get(move || std::future::ready(Json(description.clone())))
}

/// Adds the parts that all operations share to the derived description.
fn describe(url: &str, at_gateway: bool) -> Value {
    let mut derived = Operations::openapi();
    adjust_schemas(&mut derived);
    let mut description = serde_json::to_value(derived).expect("a description serializes to JSON");
    description["info"] = json!({
        "title": if at_gateway { "Warifu gateway" } else { "Warifu agent" },
        "version": env!("CARGO_PKG_VERSION"),
        "description": "Signs e-prescriptions and dispensing records for holders who have logged in with their card.",
    });
    description["servers"] = json!([{ "url": url }]);
    description["components"]["securitySchemes"] = json!({ "token": { "type": "http", "scheme": "bearer" } });
    description["security"] = json!([{ "token": [] }]);
    refine(&mut description["components"]["schemas"]);
    let error = json!({ "application/json": { "schema": { "$ref": "#/components/schemas/ErrorBody" } } });
    let facility = json!({
        "name": FACILITY_HEADER,
        "in": "header",
        "description": "The facility to sign for. An application with only one facility can leave it out.",
        "schema": { "$ref": "#/components/schemas/Name" },
    });
    // Clinics upgrade their agents at any time, so a generated client must go on asking for the warnings.
    let version = json!({
        "name": API_VERSION_HEADER,
        "in": "header",
        "description": "This release ignores it. A server of 0.5.0 leaves fields out unless it is 5.",
        "required": false,
        "schema": { "type": "string", "default": API_VERSION.to_string() },
    });
    let paths = description["paths"].as_object_mut().into_iter().flat_map(|paths| paths.values_mut());
    for operation in paths.filter_map(Value::as_object_mut).flat_map(|methods| methods.values_mut()) {
        operation["tags"] = json!(["signing"]);
        let own = own_errors(operation["operationId"].as_str().unwrap_or_default());
        let common: &[u16] = if at_gateway { &[400, 401, 403, 503] } else { &[401, 403] };
        for (status, meaning) in ERRORS.iter().filter(|(status, _)| own.contains(status) || common.contains(status)) {
            operation["responses"][status.to_string()] = json!({ "description": meaning, "content": error });
        }
        // A logout has no body that the version header could change, and 0.5.0 has no check.
        let version =
            ["log_out", "check_document"].iter().all(|id| operation["operationId"] != *id).then_some(&version);
        let own = operation["parameters"].as_array().into_iter().flatten();
        operation["parameters"] = own.chain(version).chain(at_gateway.then_some(&facility)).cloned().collect();
    }
    link_sessions(&mut description["paths"]);
    description
}

/// Says which operations take the holder of another.
fn link_sessions(paths: &mut Value) {
    let link = |operation: &str, holder: &str| json!({ "operationId": operation, "parameters": { "holder": holder } });
    let (of_body, of_path) = ("$response.body#/holder", "$request.path.holder");
    paths["/v1/sessions"]["post"]["responses"]["200"]["links"] =
        json!({ "session": link("session", of_body), "log_out": link("log_out", of_body) });
    paths["/v1/sessions/{holder}"]["delete"]["responses"]["204"]["links"] =
        json!({ "session": link("session", of_path) });
}

/// Adds what the types cannot say about themselves.
fn refine(schemas: &mut Value) {
    // Generators map this format to an array of bytes. A pattern would have to allow the line breaks.
    let text = "Bytes in padded base64. In a request, it may contain line breaks.";
    schemas["Base64"] = json!({ "type": "string", "format": "byte", "description": text });
    schemas["Name"]["description"] = json!("The name of a holder, a facility or an application.");
    schemas["DocumentId"]["description"] = json!("Your identifier for a document. It appears in logs.");
    // A number of any size is accepted, and then shortened.
    for field in ["hours", "wait_seconds"] {
        if let Some(number) = schemas["NewSession"]["properties"][field].as_object_mut() {
            number.remove("format");
        }
    }
    // Generators ignore `if`, so they still make one class. With `oneOf` they would make three.
    let given = |field: &str| json!({ "required": [field], "properties": { field: { "type": "string" } } });
    let absent = json!({ "type": "null" });
    let document = &mut schemas["DocumentRequest"];
    document["if"] = given("xml");
    document["then"] = json!({ "properties": { "csv": absent, "prescription": absent } });
    document["else"] = given("csv");
    document["else"]["if"] = json!({ "required": ["kind"], "properties": { "kind": { "const": "dispensing" } } });
    document["else"]["then"] = given("prescription");
    document["else"]["else"] = json!({ "properties": { "prescription": absent } });
    let csv = BASE64.encode(sample::prescription_data());
    document["examples"] = json!([{ "holder": "dr-1", "id": "visit-0001-1", "csv": csv }]);
    schemas["SigningOutcome"] = outcome(&schemas["SignedResponse"], &schemas["ErrorBody"]);
    // Without this, generated clients in Go and Java refuse a response to which a later release has added a field.
    for schema in schemas.as_object_mut().into_iter().flat_map(|all| all.values_mut()) {
        if schema.get("properties").is_some() && schema.get("additionalProperties").is_none() {
            schema["additionalProperties"] = true.into();
        }
    }
}

/// Describes an outcome as one object. It has no field for a discriminator, and under `oneOf` a client that ignores
/// unknown fields would find that both alternatives match.
fn outcome(signed: &Value, failed: &Value) -> Value {
    let properties = [signed, failed].into_iter().filter_map(|schema| schema["properties"].as_object().cloned());
    json!({
        "type": "object",
        "description": "The outcome of one document in a batch: an `ErrorBody` if it has `code`, and else a `SignedResponse`.",
        "properties": properties.flatten().collect::<Value>(),
        "if": { "required": ["code"] },
        "then": { "required": failed["required"] },
        "else": { "required": signed["required"] },
    })
}

/// Returns the statuses of an operation's errors, apart from those of the access control.
fn own_errors(operation: &str) -> &'static [u16] {
    match operation {
        "sign" | "log_in" => &[400, 404, 409, 413, 422, 500, 503],
        "sign_batch" => &[400, 413, 500],
        "check_document" => &[400, 413, 422],
        "verify_document" => &[400, 413],
        "session" => &[404],
        "log_out" => &[404, 500],
        _ => &[],
    }
}

/// The statuses of errors. In each, `code` names the cause and `retry` says what to do.
const ERRORS: [(u16, &str); 9] = [
    (400, "The request is malformed."),
    (401, "The token is wrong (`application-unknown`), or the holder must log in at `login_url` (`login-needed`)."),
    (403, "The caller, the facility, the card or the holder is refused. `code` says which."),
    (404, "The holder is not set up here."),
    (409, "The id belongs to another document (`id-in-use`), or the clock is wrong (`clock-wrong`)."),
    (413, "The request is too large."),
    (422, "The content cannot be signed. `code` says why."),
    (500, "An internal error occurred. Send the same request again."),
    (503, "The request was not completed. `retry` says whether to send it again or to use paper."),
];

#[cfg(test)]
mod tests {
    use warifu_protocol::limits::SIGN_BATCH_MAX;

    use super::*;
    use crate::shared::error_body::{Code, ErrorBody};

    #[test]
    fn the_openapi_files_are_current() {
        for (name, url) in [("agent", "http://127.0.0.1:18750"), ("gateway", "https://gateway.example")] {
            expect_test::expect_file![format!("{}/../../api/openapi/{name}.json", env!("CARGO_MANIFEST_DIR"))]
                .assert_eq(&format!("{:#}\n", describe(url, name == "gateway")));
        }
    }

    #[test]
    fn every_error_code_has_a_described_status() {
        let responses = &describe("https://localhost", false)["paths"]["/v1/sign"]["post"]["responses"];
        for failure in Code::ALL.map(ErrorBody::new) {
            assert!(responses[failure.status().to_string()].is_object(), "{}", failure.code);
        }
    }

    #[test]
    fn every_schema_reference_resolves() {
        for at_gateway in [false, true] {
            let description = describe("https://localhost", at_gateway);
            let (text, schemas) = (description.to_string(), &description["components"]["schemas"]);
            for name in text.split("#/components/schemas/").skip(1).filter_map(|rest| rest.split('"').next()) {
                assert!(schemas[name].is_object(), "{name}");
            }
            assert_eq!(text.matches(FACILITY_HEADER).count(), if at_gateway { 9 } else { 0 });
            assert_eq!(schemas["BatchRequest"]["properties"]["documents"]["maxItems"], SIGN_BATCH_MAX);
            assert_eq!(schemas["DocumentRequest"]["required"], json!(["holder"]));
        }
    }
}
