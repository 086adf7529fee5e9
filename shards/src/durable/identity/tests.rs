use super::*;
use crate::auth::identities::Secret;
use crate::durable::answer::CommandRejection;
use crate::durable::command::Command;
use crate::durable::state::ReplicatedState;
use crate::durable::test_disk::{self, Disk};

struct Fixture {
    state: ReplicatedState,
    disk: Disk,
}

impl Fixture {
    fn new() -> Self {
        Self { state: ReplicatedState::new(Arc::default()), disk: Disk::new() }
    }

    fn apply(&mut self, change: IdentityChange<'_>) -> CommandReply {
        let mut records = Vec::new();
        let reply = self.state.apply(1, &Command::Identity(change).encode(), &mut records);
        records.retain(|record| record.table == Table::Identity);
        test_disk::store(&mut self.disk, records);
        self.state.swap_tables();
        reply
    }

    fn apply_ok(&mut self, change: IdentityChange<'_>) {
        let reply = self.apply(change);
        assert!(matches!(reply, CommandReply::Done { .. }), "{change:?}: {reply:?}");
    }

    fn apply_err(&mut self, change: IdentityChange<'_>) -> (i32, String) {
        let before = self.disk.clone();
        match self.apply(change) {
            CommandReply::Rejected(CommandRejection { code, text }) => {
                assert_eq!(self.disk, before, "a refused command changes nothing");
                (code.number(), text.into_owned())
            }
            done => panic!("{change:?}: {done:?}"),
        }
    }

    fn roles(&self, user: &str) -> Vec<String> {
        let identities = self.state.tables().identities().load_full();
        let user = identities.user(user).expect("a user");
        user.roles.iter().map(|role| role.to_string()).collect()
    }
}

const HASH: Secret<'static> = Secret("$2a$10$hash");
const FIRST_ADMIN: IdentityChange<'static> = IdentityChange::CreateFirstAdmin { hash: HASH };
const CREATE_BOB: IdentityChange<'static> = IdentityChange::CreateUser { name: "bob", hash: HASH };
const ADD_ROLE: IdentityChange<'static> = IdentityChange::AddRole { role: "dev", user: "bob" };
const ADD_PERMISSION: IdentityChange<'static> = IdentityChange::AddPermission {
    role: "dev",
    resource: "dev:*:*",
    action: PermissionAction::ReadWrite,
};

#[test]
fn first_administrator_is_created_only_once() {
    let mut fixture = Fixture::new();
    fixture.apply_ok(FIRST_ADMIN);
    assert_eq!(fixture.roles(FIRST_ADMINISTRATOR), [ROLE_ADMIN]);
    assert_eq!(fixture.apply_err(FIRST_ADMIN), (409, "have admin user cannot use it.".to_owned()));
    let gone = IdentityChange::DeleteUser { name: FIRST_ADMINISTRATOR };
    assert_eq!(fixture.apply_err(gone), (400, "cannot delete admin: nacos".to_owned()));
}

#[test]
fn existing_user_becomes_administrator_and_keeps_its_roles() {
    let mut fixture = Fixture::new();
    fixture.apply_ok(IdentityChange::CreateUser { name: "nacos", hash: Secret("old") });
    fixture.apply_ok(IdentityChange::AddRole { role: "zeta", user: "nacos" });
    fixture.apply_ok(FIRST_ADMIN);
    assert_eq!(fixture.roles("nacos"), [ROLE_ADMIN, "zeta"]);
    let identities = fixture.state.tables().identities().load_full();
    assert_eq!(&*identities.user("nacos").unwrap().hash, HASH.0);
}

#[test]
fn valid_identity_changes_apply_and_invalid_ones_are_rejected() {
    let mut fixture = Fixture::new();
    fixture.apply_ok(CREATE_BOB);
    assert_eq!(fixture.apply_err(CREATE_BOB), (400, "user 'bob' already exist!".to_owned()));
    fixture.apply_ok(IdentityChange::SetPassword { name: "bob", hash: Secret("new") });
    let absent = IdentityChange::SetPassword { name: "eve", hash: HASH };
    assert_eq!(fixture.apply_err(absent), (400, "user eve not exist!".to_owned()));
    assert_eq!(fixture.apply_err(ADD_PERMISSION), (400, "role dev not found!".to_owned()));
    fixture.apply_ok(ADD_ROLE);
    let again = "user 'bob' already bound to the role 'dev'!";
    assert_eq!(fixture.apply_err(ADD_ROLE), (400, again.to_owned()));
    let eve = IdentityChange::AddRole { role: "dev", user: "eve" };
    assert_eq!(fixture.apply_err(eve), (400, "user 'eve' not found!".to_owned()));
    fixture.apply_ok(ADD_PERMISSION);
    fixture.apply_ok(ADD_PERMISSION);
    assert_eq!(fixture.state.identities().permissions().count(), 1, "no duplicate permissions");
    for change in [
        IdentityChange::AddRole { role: ROLE_ADMIN, user: "bob" },
        IdentityChange::RemoveRole { role: ROLE_ADMIN, user: "" },
        IdentityChange::RemoveRole { role: ROLE_ADMIN, user: "bob" },
    ] {
        let (code, text) = fixture.apply_err(change);
        assert!(code == 400 && text.contains("is not permitted to"), "{text}");
    }
    fixture.apply_ok(IdentityChange::RemovePermission {
        role: "dev",
        resource: "dev:*:*",
        action: PermissionAction::Read,
    });
    assert_eq!(fixture.state.identities().permissions().count(), 1, "the actions differ");
    fixture.apply_ok(IdentityChange::RemovePermission {
        role: "dev",
        resource: "dev:*:*",
        action: PermissionAction::ReadWrite,
    });
    assert_eq!(fixture.state.identities().permissions().count(), 0);
}

#[test]
fn role_is_removed_from_one_user_from_all_users_or_with_its_user() {
    let mut fixture = Fixture::new();
    fixture.apply_ok(CREATE_BOB);
    fixture.apply_ok(IdentityChange::CreateUser { name: "eve", hash: HASH });
    for user in ["bob", "eve"] {
        fixture.apply_ok(IdentityChange::AddRole { role: "dev", user });
        fixture.apply_ok(IdentityChange::AddRole { role: "ops", user });
    }
    fixture.apply_ok(IdentityChange::RemoveRole { role: "ops", user: "eve" });
    assert_eq!((fixture.roles("bob").len(), fixture.roles("eve").len()), (2, 1));
    fixture.apply_ok(IdentityChange::RemoveRole { role: "dev", user: "" });
    assert_eq!((fixture.roles("bob").len(), fixture.roles("eve").len()), (1, 0));
    fixture.apply_ok(IdentityChange::DeleteUser { name: "bob" });
    fixture.apply_ok(IdentityChange::DeleteUser { name: "bob" });
    fixture.apply_ok(CREATE_BOB);
    assert_eq!(fixture.roles("bob"), [""; 0], "a new user has no roles");
}

#[test]
fn role_and_permission_limits_are_enforced() {
    let mut fixture = Fixture::new();
    fixture.apply_ok(CREATE_BOB);
    let names: Vec<_> = (0..=ROLES_PER_USER_MAX).map(|at| format!("r{at}")).collect();
    for role in &names[1..] {
        fixture.apply_ok(IdentityChange::AddRole { role, user: "bob" });
    }
    let (code, _) = fixture.apply_err(IdentityChange::AddRole { role: &names[0], user: "bob" });
    assert_eq!(code, 400);
    let resources: Vec<_> = (0..=PERMISSIONS_PER_ROLE_MAX).map(|at| format!("n{at}:*:*")).collect();
    let row = |resource| IdentityChange::AddPermission {
        role: "r1",
        resource,
        action: PermissionAction::Read,
    };
    for resource in &resources[1..] {
        fixture.apply_ok(row(resource));
    }
    assert_eq!(fixture.apply_err(row(&resources[0])).0, 400);
}

#[test]
fn only_the_first_proposed_signing_key_is_stored() {
    let mut fixture = Fixture::new();
    fixture.apply_ok(IdentityChange::InitKey { key: b"first" });
    fixture.apply_ok(IdentityChange::InitKey { key: b"second" });
    let identities = fixture.state.tables().identities().load_full();
    assert_eq!(&*identities.signing_key().unwrap().0, b"first");
}

#[test]
fn identities_survive_restart() {
    let mut fixture = Fixture::new();
    for change in [
        FIRST_ADMIN,
        CREATE_BOB,
        ADD_ROLE,
        ADD_PERMISSION,
        IdentityChange::InitKey { key: &[7; 32] },
    ] {
        fixture.apply_ok(change);
    }
    let mut state = test_disk::reload(&fixture.disk);
    assert_eq!(state.identities(), fixture.state.identities());
    let identities = state.tables().identities().load_full();
    assert!(identities.user("bob").is_some() && identities.epoch() > 0);
    state.clear();
    assert!(state.tables().identities().load().user("bob").is_some(), "readers keep the old table");
    state.finish_loading();
    assert!(state.tables().identities().load().user("bob").is_none());
}

#[test]
fn validation_rejects_invalid_names_and_resources() {
    let long = "x".repeat(TOO_LONG_NAME_UNITS);
    for (change, expected) in [
        (IdentityChange::CreateUser { name: " ", hash: HASH }, "username is blank"),
        (IdentityChange::CreateUser { name: &long, hash: HASH }, "username is illegal"),
        (IdentityChange::CreateUser { name: "a\nb", hash: HASH }, "username is illegal"),
        (IdentityChange::AddRole { role: "", user: "u" }, "role is blank"),
        (IdentityChange::AddRole { role: "r", user: "" }, "username is blank"),
        (
            IdentityChange::AddPermission {
                role: "r",
                resource: "",
                action: PermissionAction::Read,
            },
            "resource is blank",
        ),
        (
            IdentityChange::RemovePermission {
                role: "r",
                resource: "a\0",
                action: PermissionAction::Read,
            },
            "resource is illegal",
        ),
    ] {
        let error = change.validate().unwrap_err();
        assert!(error.starts_with(expected), "{change:?}: {error}");
    }
    for change in [
        FIRST_ADMIN,
        CREATE_BOB,
        ADD_ROLE,
        ADD_PERMISSION,
        IdentityChange::RemoveRole { role: "r", user: "" },
    ] {
        assert_eq!(change.validate(), Ok(()));
    }
}

const TOO_LONG_NAME_UNITS: usize = change::NAME_UNITS_MAX + 1;

#[test]
fn every_administrator_but_the_last_can_be_removed() {
    let set = |name, is_administrator| IdentityChange::SetAdministrator { name, is_administrator };
    let mut fixture = Fixture::new();
    for change in [FIRST_ADMIN, CREATE_BOB, ADD_ROLE, set("bob", true), set("bob", true)] {
        fixture.apply_ok(change);
    }
    assert_eq!(fixture.roles("bob"), [ROLE_ADMIN, "dev"]);

    fixture.apply_ok(set("nacos", false));
    assert!(fixture.roles("nacos").is_empty());
    assert!(fixture.apply_err(set("bob", false)).1.contains("the last administrator"));
    assert!(fixture.apply_err(set("eve", true)).1.contains("does not exist"));
    assert_eq!(fixture.apply_err(FIRST_ADMIN).0, Code::Conflict.number());
}

#[test]
fn administrator_commands_keep_their_encoding() {
    for (is_administrator, tag) in [(true, 10), (false, 11)] {
        let bytes = [1, opcode::IDENTITY, tag, 1, b'u'];
        let command =
            Command::Identity(IdentityChange::SetAdministrator { name: "u", is_administrator });

        assert_eq!(command.encode(), &bytes[..]);
        assert_eq!(Command::decode(&bytes), Ok(command));
    }
}

#[test]
fn change_of_a_removed_administrator_is_rejected() {
    let promote = IdentityChange::SetAdministrator { name: "bob", is_administrator: true };
    let encoded = require_administrator(Command::Identity(promote).encode(), "bob");
    assert_eq!(encoded, &b"\x01\x10\x0c\x03bob\x05\x0a\x03bob"[..]);
    assert!(Command::decode(&require_administrator(encoded, "bob")).is_err());

    let promoted_by = |name| IdentityChange::IfAdministrator { name, change: b"\x0a\x03bob" };
    let mut fixture = Fixture::new();
    fixture.apply_ok(FIRST_ADMIN);
    fixture.apply_ok(CREATE_BOB);
    assert_eq!(fixture.apply_err(promoted_by("bob")).0, Code::AccessDenied.number());
    fixture.apply_ok(promoted_by("nacos"));
    assert_eq!(fixture.roles("bob"), [ROLE_ADMIN]);
}
