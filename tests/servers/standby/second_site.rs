//! A pair with data gets a second site.

use serde_json::{Value, json};

use super::stage::{App, Stage};
use crate::site;

#[test]
fn a_second_site_gets_no_copy_of_the_first_sites_data() {
    let Some(stage) = Stage::pair(App::Sqlite) else { return };
    let (desk, fra1) = (stage.at("desk"), stage.at("fra1"));
    site::edit(desk, |file| {
        file["sites"] = json!({ "shop": "shop.example.com" });
        // The certificate has only the first site's name.
        file["apps"]["web"]["checks"] =
            json!([{ "http": "http://127.0.0.1:3000/", "host": "www.example.com" }]);
        file["apps"]["web"]["outside"] = json!("off");
        file["apps"]["web"]["verify"] = json!("off");
    });

    let (_, said) = stage.install("fra1");
    assert!(said.contains("the standbys get none of the data of shop"), "{said}");
    let mut installed: Value = serde_json::from_str(&fra1.run("cat /etc/picored.json")).expect("JSON");
    let template = &installed["apps"]["{site}"];
    assert!(template["standby"] == "read-only" && template["copy"].is_null(), "{template}");

    // The operator writes the templates himself, and forgets to change the list.
    installed["apps"]["{site}"]["copy"] = installed["apps"]["web"]["copy"].clone();
    site::edit(desk, |file| {
        for part in ["apps", "handlers"] {
            file[part] = installed[part].take();
        }
    });
    let (code, said) = stage.install("fra1");
    assert!(code != 0 && said.contains("lists /srv/data, which shop lists too"), "{said}");
}
