//! The queries that list PostgreSQL's roles for `roles.rs`. Their columns are the fields of its `Role`.
//!
//! In [`ROLES`] and [`OWN_ROLES`], the words `POWERS`, `VITAL` and `SETTING` stand for the constants of those names. [`expand`]
//! puts them in.

/// Turns the setting in `pair`, such as `work_mem=1MB`, into `work_mem TO '1MB'`. A list's items must be quoted one by one.
pub const SETTING: &str = r#"(SELECT format('%I TO %s', name, CASE
        WHEN name IN ('search_path', 'temp_tablespaces', 'session_preload_libraries', 'local_preload_libraries')
        THEN (SELECT COALESCE(string_agg(quote_literal(COALESCE(replace(item[1], '""', '"'), item[2])), ', '), '''''')
              FROM regexp_matches(value, '"((?:[^"]|"")*)"|([^, ]+)', 'g') item)
        ELSE quote_literal(value) END)
    FROM split_part(pair, '=', 1) name, substr(pair, length(name) + 2) value)"#;
/// The SQL expression for a role's attributes that reach beyond one database and matter to a site: `SUPERUSER` or
/// `BYPASSRLS`.
const POWERS: &str = "concat_ws(' ', CASE WHEN rolsuper THEN 'SUPERUSER' END, CASE WHEN rolbypassrls AND NOT rolsuper THEN 'BYPASSRLS' END)";
/// The SQL expression for a role's vital settings, as a JSON object. Those are its server-wide settings that decide
/// which tables it finds, and whether it can write to them.
const VITAL: &str = "(SELECT COALESCE(json_object_agg(split_part(pair, '=', 1), SETTING), '{}') FROM pg_db_role_setting, unnest(setconfig) pair
    WHERE setrole = role.oid AND setdatabase = 0 AND pair ~ '^(search_path|role|default_transaction_read_only)=')";
/// Lists the roles that the database needs: those that own something in it or have rights or settings there, and their
/// members. The role with the OID 10, which `initdb` creates, is always listed, because PostgreSQL does not record what
/// it owns.
pub const ROLES: &str = "WITH RECURSIVE here AS (SELECT oid, datdba FROM pg_database WHERE datname = current_database()),
    needed (id) AS (
        SELECT refobjid FROM pg_shdepend, here WHERE refclassid = 'pg_authid'::regclass
            AND (dbid = here.oid OR (classid = 'pg_database'::regclass AND objid = here.oid))
        UNION SELECT 10::oid
        UNION SELECT setrole FROM pg_db_role_setting, here WHERE setdatabase = here.oid
        UNION SELECT member FROM pg_auth_members JOIN needed ON roleid = id)
    SELECT rolname AS name, POWERS AS powers, VITAL AS settings, CASE WHEN NOT rolsuper THEN rolpassword END AS password,
        format('CREATE ROLE %I %s %s %s CONNECTION LIMIT %s PASSWORD %L %s;', rolname,
            CASE WHEN rolcanlogin THEN 'LOGIN' END, CASE WHEN NOT rolinherit THEN 'NOINHERIT' END, CASE WHEN rolcreatedb THEN 'CREATEDB' END,
            rolconnlimit, CASE WHEN NOT rolsuper THEN rolpassword END, 'VALID UNTIL ' || quote_literal(rolvaliduntil))
        || COALESCE((SELECT string_agg(format('ALTER ROLE %I SET %s;', rolname, SETTING), '')
                     FROM pg_db_role_setting, unnest(setconfig) pair WHERE setrole = role.oid AND setdatabase = 0), '') AS creation,
        ARRAY(SELECT DISTINCT roleid::regrole::text FROM pg_auth_members WHERE member = role.oid
              AND (roleid IN (SELECT id FROM needed) OR pg_get_userbyid(roleid) ~ '^pg_(read|write)_all_data$') ORDER BY 1) AS member_of
    FROM pg_authid role WHERE oid IN (SELECT id FROM needed) AND rolname !~ '^pg_' ORDER BY rolname";
/// Lists all roles of the server, with an empty `creation`. A standby uses it to see which ones it has.
pub const OWN_ROLES: &str = "SELECT rolname AS name, POWERS AS powers, VITAL AS settings, '' AS creation,
    ARRAY(SELECT roleid::regrole::text FROM pg_auth_members WHERE member = role.oid) AS member_of FROM pg_authid role";

/// Replaces the three placeholders in a query.
pub fn expand(query: &str) -> String {
    query.replace("POWERS", POWERS).replace("VITAL", VITAL).replace("SETTING", SETTING)
}
