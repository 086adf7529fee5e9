import { useImperativeHandle, useLayoutEffect, useRef } from "preact/hooks";
import { secretsRevealed } from "@/lib/secrets";
import { useStore } from "@/lib/store";
import { SecretsToggle } from "@/ui";
import { t } from "../texts";
import type { CodeEditorProps } from "./CodeEditor";
import { Editor } from "./codemirror";

export function CodeMirrorView({ content, format, problems, handle, ...props }: CodeEditorProps) {
  const isMasked = !useStore(secretsRevealed);
  const host = useRef<HTMLDivElement>(null);
  const editor = useRef<Editor>(undefined);
  const latest = useRef({ content, ...props });
  latest.current = { content, ...props };

  useLayoutEffect(() => {
    if (!host.current) return;
    const { content, onChange, autofocus } = latest.current;
    const report = onChange && ((next: string) => latest.current.onChange?.(next));
    const created = new Editor(host.current, content, report);
    editor.current = created;
    if (autofocus) created.focus();
    return () => created.destroy();
  }, []);
  useLayoutEffect(() => {
    editor.current?.configure({ format, label: t.content, isMasked, phrases: t.editorPhrases });
  }, [format, isMasked]);
  useLayoutEffect(() => editor.current?.setContent(content), [content]);
  useLayoutEffect(() => problems && editor.current?.setProblems(problems), [problems]);
  useImperativeHandle(handle ?? null, () => editor.current as Editor, []);

  return (
    <>
      <div ref={host} class={props.onChange ? "config-editor" : "config-viewer"} />
      <SecretsToggle text={content} />
    </>
  );
}
