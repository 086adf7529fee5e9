// The comment on a publish.

import { TextAreaField } from "@/ui";
import { t } from "./texts";

/** The server's limit. */
const LENGTH_MAX = 512;

/** A text area, because Enter in a single-line field would publish. */
export function CommentField(props: {
  value: string;
  onChange: (value: string) => void;
  required?: boolean;
}) {
  return (
    <TextAreaField
      rows={1}
      {...props}
      label={t.comment}
      placeholder={props.required ? t.required : t.commentPlaceholder}
      error={isCommentTooLong(props.value) && t.tooLong(LENGTH_MAX)}
    />
  );
}

export const isCommentTooLong = (comment: string) => comment.trim().length > LENGTH_MAX;
