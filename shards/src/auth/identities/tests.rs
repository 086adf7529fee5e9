use super::*;
use crate::auth::resource::ResourceKind;

fn add_role(identities: &mut Identities, name: &str, rows: &[(&str, PermissionAction)]) {
    let rows = rows.iter().map(|(resource, action)| Permission {
        pattern: ResourcePattern::new(resource),
        action: *action,
    });
    identities.permissions.insert(name.into(), Arc::new(rows.collect()));
    *identities = identities.clone().with_role_indexes(identities);
}

fn add_user(identities: &mut Identities, name: &str, roles: &[&str]) {
    let roles = roles.iter().map(|role| Arc::from(*role)).collect();
    let user = User { hash: "h".into(), roles };
    identities.users.insert(name.into(), Arc::new(user));
}

fn sample_identities() -> Identities {
    let mut all = Identities::default();
    add_role(&mut all, "reader", &[("dev:*:*", PermissionAction::Read)]);
    add_role(&mut all, "writer", &[("dev:*:*", PermissionAction::Write)]);
    add_role(&mut all, "both", &[("dev:*:*", PermissionAction::ReadWrite)]);
    add_role(&mut all, "legacy", &[(":*:*", PermissionAction::ReadWrite)]);
    add_role(
        &mut all,
        "proud",
        &[("*", PermissionAction::ReadWrite), ("console/*", PermissionAction::ReadWrite)],
    );
    for name in ["reader", "writer", "both", "legacy", "proud"] {
        add_user(&mut all, name, &[name]);
    }
    add_user(&mut all, "root", &[ROLE_ADMIN]);
    add_user(&mut all, "nobody", &[]);
    add_user(&mut all, "ghost", &["no such role"]);
    add_user(&mut all, "two", &["reader", "writer"]);
    all
}

#[test]
fn access_depends_on_user_resource_and_action() {
    let all = sample_identities();
    let dev =
        Resource::Item { namespace: "dev", group: "G", kind: ResourceKind::Config, name: "a" };
    let public =
        Resource::Item { namespace: "", group: "G", kind: ResourceKind::Naming, name: "s" };
    let ops = Resource::Named("/v1/cs/ops");
    let console = Resource::Named("console/users");
    let cases = [dev, public, ops, console];
    // Each row says whether the user may read, and may write, each resource of `cases`.
    for (name, expected) in [
        ("reader", [true, false, false, false, false, false, false, false]),
        ("writer", [false, true, false, false, false, false, false, false]),
        ("both", [true, true, false, false, false, false, false, false]),
        ("two", [true, true, false, false, false, false, false, false]),
        ("legacy", [false, false, true, true, false, false, false, false]),
        ("proud", [true, true, true, true, true, true, false, false]),
        ("root", [true; 8]),
        ("nobody", [false; 8]),
        ("ghost", [false; 8]),
        ("deleted", [false; 8]),
        ("", [false; 8]),
        ("ROLE_ADMIN", [false; 8]),
        ("Root", [false; 8]),
    ] {
        let found = cases.iter().flat_map(|resource| {
            [Action::Read, Action::Write]
                .map(|action| all.authorize(&name.into(), action, resource).is_ok())
        });
        assert_eq!(found.collect::<Vec<_>>(), expected, "{name}");
        let granted = all.permissions_of(&name.into());
        let found = cases.iter().flat_map(|resource| {
            [Action::Read, Action::Write].map(|action| granted.authorize(action, resource).is_ok())
        });
        assert_eq!(found.collect::<Vec<_>>(), expected, "{name}, by `granted`");
    }
}

#[test]
fn namespace_is_readable_only_with_a_read_permission() {
    let all = sample_identities();
    for (name, expected) in [
        ("reader", [true, false]),
        ("writer", [false, false]),
        ("both", [true, false]),
        ("legacy", [false, true]),
        ("proud", [true, true]),
        ("root", [true, true]),
        ("nobody", [false, false]),
        ("deleted", [false, false]),
    ] {
        let granted = all.permissions_of(&name.into());
        assert_eq!(["dev", "public"].map(|id| granted.may_read_namespace(id)), expected, "{name}");
    }
}

#[test]
fn role_and_permission_lookups_find_exactly_the_stored_rows() {
    let all = sample_identities();
    assert!(all.has_administrator() && !Identities::default().has_administrator());
    assert!(all.has_role("reader") && !all.has_role("nothing"));
    assert!(all.has_permission("reader", "dev:*:*", PermissionAction::Read));
    assert!(!all.has_permission("reader", "dev:*:*", PermissionAction::ReadWrite));
    assert!(all.has_permission("both", "dev:*:*", PermissionAction::Read), "rw includes r");
    assert!(
        !all.has_permission("both", "dev:G:*", PermissionAction::Read),
        "the text must be equal, not matched"
    );
    assert_eq!(all.role_bindings().filter(|(_, user)| *user == "two").count(), 2);
    assert!(all.permissions().any(|row| row == ("legacy", ":*:*", PermissionAction::ReadWrite)));
    for text in ["r", "w", "rw"] {
        assert_eq!(PermissionAction::parse(text).map(PermissionAction::text), Some(text));
    }
    for text in ["", "wr", "R", "rwx"] {
        assert_eq!(PermissionAction::parse(text), None);
    }
}

#[test]
fn debug_hides_secrets() {
    let mut all = sample_identities();
    all.signing_key = Some(SigningKey(Arc::from(*b"signing-bytes")));
    add_user(&mut all, "u", &[]);
    let debug = format!("{all:?} {:?}", Secret("$2a$10$hash"));
    assert!(!debug.contains("\"h\"") && !debug.contains("$2a$") && !debug.contains("115"));
}

#[test]
fn storing_the_identity_table_increments_its_epoch() {
    let shared = SharedIdentities::default();
    let before = shared.load().epoch();
    shared.store(&sample_identities());
    let table = shared.load_full();
    assert!(table.epoch() > before && table.user("root").is_some());
    assert_eq!(table.permissions_of(&"root".into()).identities_epoch(), table.epoch());
    shared.store(&sample_identities());
    assert!(shared.load().epoch() > table.epoch(), "also if the content is equal");
}
