use super::*;
use crate::timeline::{TimelineAction, TimelineEvent};
use crate::to_json;
use serde_json::json;

fn request(kind: &str, operation: &str, action: Option<TimelineAction>) -> TimelineEvent {
    let operation = operation.to_owned();
    let action = action.map(|it| TimelineAction { operation: operation.clone(), ..it });
    TimelineEvent { kind: kind.to_owned(), operation, action, ..TimelineEvent::default() }
}

#[test]
fn every_placeholder_has_a_word_even_without_recorded_values() {
    for key in PhraseKey::ALL {
        let phrase = select::phrase(&TimelineEvent::default(), *key);
        let words = phrase.parts().filter(|(_, word)| word.is_some());
        assert_eq!(words.count(), phrase.template.matches('{').count(), "{key:?}");
    }
}

#[test]
fn an_edit_is_named_by_its_effect_or_else_by_its_request() {
    use PhraseKey::*;
    let disable = || Some(TimelineAction { enabled: Some(false), ..TimelineAction::default() });

    for (kind, operation, action, expected) in [
        ("instance-weight", "instance.update", disable(), Some(InstanceWeight)),
        ("operator-action", "instance.update", disable(), Some(InstanceDisabled)),
        ("operator-action", "instance.update", None, Some(InstanceUpdate)),
        ("instance-disabled", "instance.drain", disable(), Some(InstanceDrain)),
        ("operator-action", "of.a.later.release", None, Some(Unknown)),
        ("instance-disabled", "", None, None),
        ("node-started", "", None, None),
    ] {
        let sentence = Sentence::new(&request(kind, operation, action));
        assert_eq!(sentence.map(|it| it.phrase.key), expected, "{kind} {operation}");
    }
}

#[test]
fn a_record_without_values_gets_substitutes() {
    let row = request("operator-action", "instance.update", None);
    let words = to_json(&Sentence::new(&row).unwrap().phrase.words);

    assert_eq!(words["user"]["phrase"]["key"], "operator");
    assert_eq!(words["instances"]["phrase"]["key"], "some-instances");
}

#[test]
fn a_row_is_read_without_its_sentence() {
    let row = request("operator-action", "user.create", None);
    let mut sent = row.clone();
    sent.derive_sentence();
    let mut message = to_json(&sent);
    assert_eq!(message["sentence"]["phrase"]["key"], "user.create");

    // A later release may send other keys, and an earlier one sends no sentence.
    message["sentence"] = json!({ "phrase": { "key": "of.a.later.release" } });
    assert_eq!(serde_json::from_value::<TimelineEvent>(message.clone()).unwrap(), row);
    message.as_object_mut().unwrap().remove("sentence");
    assert_eq!(serde_json::from_value::<TimelineEvent>(message).unwrap(), row);
}
