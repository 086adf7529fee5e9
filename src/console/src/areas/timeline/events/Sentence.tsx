// Renders the words of an event's sentence, with links.

import { type ComponentChildren, Fragment } from "preact";
import type { Phrase, TimelineEvent, Word } from "@/lib/messages";
import { describeResource } from "@/lib/resources";
import type { Me } from "@/lib/session";
import { Name } from "@/ui";
import { changeUrl } from "../../changes/api";
import { Addresses, Subjects, UserLink } from "./links";
import { templateOf } from "./phrases";
import { t } from "./texts";

function renderPhrase(phrase: Phrase, event: TimelineEvent, me: Me): ComponentChildren {
  const parts = templateOf(phrase).split(/\{(\w+)\}/);
  return parts.map((part, index) => {
    const word = phrase.words[part];
    return (
      <Fragment key={index}>
        {index % 2 === 0 ? part : word && renderWord(word, event, me)}
      </Fragment>
    );
  });
}

function renderWord(word: Word, event: TimelineEvent, me: Me): ComponentChildren {
  const { namespaceId, time } = event;
  switch (word.type) {
    case "phrase":
      return renderPhrase(word.phrase, event, me);
    case "text":
      return word.text;
    case "name":
      return <Name>{word.name}</Name>;
    case "code":
      return word.text && <code>{word.text}</code>;
    case "user":
      return <UserLink user={word.name} time={time} />;
    case "namespace":
      return <Name>{me.namespaceName(word.id)}</Name>;
    case "change":
      return <a href={changeUrl({ namespaceId, id: word.id })}>{t.theChange(word.id)}</a>;
    case "resource":
      return describeResource(word.pattern);
    case "subjects":
      return <Subjects event={event} />;
    case "addresses":
      return <Addresses addresses={word.addresses} total={word.total} time={time} />;
    case "instances":
      return t.instancesOf(word.count, word.total);
    case "listeners":
      return t.listeners(word.count);
    default:
      word satisfies never;
      return null;
  }
}

/** The sentence and its facts, if the event has one. */
export function sentenceOf(event: TimelineEvent, me: Me): ComponentChildren[] | undefined {
  if (!event.sentence) return undefined;
  const { phrase, facts } = event.sentence;
  return [renderPhrase(phrase, event, me), ...facts.map((fact) => renderWord(fact, event, me))];
}
