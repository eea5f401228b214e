// Inputs for the fields of a table. They hold text, so that no number is rounded.
import { t } from '../format.js';
import { html } from '../ui.js';

const patterns = { int64: '-?[0-9]+', decimal: '-?[0-9]+([.][0-9]+)?', bytes: '([0-9a-fA-F]{2})*' };

/** Reads a type such as "optional(encrypted(text{max=32}))". */
export function typeOf(text) {
  const [, optional, kind] = text.match(/^(optional\()?(?:encrypted\()?(\w+)/);
  return { optional: Boolean(optional), kind };
}

export const isNumeric = (type) => ['int64', 'decimal'].includes(typeOf(type).kind);

/** The value of an operation for the text of an input. */
export function valueFrom(type, text) {
  const { optional, kind } = typeOf(type);
  if (optional && text === '') return null;
  return kind === 'bool' ? text === 'true' : text;
}

export function FieldInput({ type, multiline, onText, ...rest }) {
  const { kind } = typeOf(type);
  const common = { ...rest, onInput: (event) => onText(event.target.value) };
  if (multiline) return html`<textarea ...${common} />`;
  if (kind !== 'bool' && kind !== 'one_of')
    return html`<input type=${kind === 'date' ? 'date' : 'text'} pattern=${patterns[kind]} autocomplete="off" ...${common} />`;
  const choices = kind === 'bool' ? ['true', 'false'] : Array.from(type.matchAll(/"([^"]*)"/g), (match) => match[1]);
  return html`
    <select ...${common}>
      <option value="" />
      ${choices.map((each) => html`<option value=${each}>${kind === 'bool' ? t(`value.${each}`) : each}</option>`)}
    </select>`;
}
