//! Reads a JSON object.

use serde_json::Value;

pub fn read(line: &str) -> Result<Value, String> {
    match serde_json::from_slice(line.as_bytes()) {
        Ok(value @ Value::Object(_)) => Ok(value),
        Ok(_) => Err("not a JSON object".into()),
        Err(error) => Err(error.to_string()),
    }
}
