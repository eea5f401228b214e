// Inputs for fields and parameters. They hold text as the node writes it, so that no number is rounded.
import { t } from '../format.js';
import { html, useLayoutEffect, useRef, useState } from '../ui.js';
import { choiceOf, Label, typeOf } from './values.js';

const float = /^(-?(\d+(\.\d+)?([eE](\+|-)?\d+)?|Infinity)|NaN)$/;
const patterns = {
  int64: /^-?\d+$/,
  decimal: /^-?\d+(\.\d+)?$/,
  float32: float,
  float64: float,
  bytes: /^([0-9a-fA-F]{2})*$/,
  uuid: /^[0-9a-fA-F]{8}(-[0-9a-fA-F]{4}){3}-[0-9a-fA-F]{12}$/,
  datetime: /^\d{4}-\d\d-\d\dT\d\d:\d\d:\d\d(\.\d{1,6})?(Z|(\+|-)\d\d:\d\d)$/,
  local_datetime: /^\d{4}-\d\d-\d\d[T ]\d\d:\d\d:\d\d(\.\d{1,6})?$/,
};

export const isNumeric = (type) => ['int64', 'decimal', 'float32', 'float64'].includes(typeOf(type).kind);

/** A range that ends at 23:59 includes that minute. */
export function upperBound(type, text) {
  if (typeOf(type).kind !== 'datetime') return text;
  return text?.replace(/:00\.0+Z$/, ':59.999Z').replace(/(\.\d{3})Z$/, (_, ms) => `${ms}999Z`);
}

function isJson(text) {
  try {
    JSON.parse(text);
    return true;
  } catch {
    return false;
  }
}

/** The value of an operation for the text of an input. */
export function valueFrom(type, text) {
  const { optional, kind } = typeOf(type);
  if (optional && text === '') return null;
  return kind === 'bool' ? text === 'true' : text;
}

function numberFault(text, { scale = 0, precision, min, max }) {
  const decimals = (number) => (number.split('.')[1] ?? '').replace(/0+$/, '');
  const units = (number) => BigInt(number.split('.')[0] + decimals(number).padEnd(scale, '0'));
  if (decimals(text).length > scale) return t('fault.scale', { n: scale });
  if (min && units(text) < units(min)) return t('fault.min', { min });
  if (max && units(text) > units(max)) return t('fault.max', { max });
  const fits = precision ? String(units(text)).replace('-', '').length <= precision : BigInt.asIntN(64, units(text)) === units(text);
  if (!fits) return t('fault.digits');
}

/** Ignores the limits of the type. */
export function notationFault(type, text) {
  const { kind } = typeOf(type);
  if (patterns[kind]?.test(text) === false) return t(patterns[kind] === float ? 'fault.decimal' : `fault.${kind}`);
}

/** Why the node would refuse this text, if it would. */
export function faultOf(type, text) {
  const { kind, choices, ...limits } = typeOf(type);
  const fault = choices?.includes(text) === false ? t('fault.choice') : notationFault(type, text);
  if (fault) return fault;
  if (kind === 'json' && !isJson(text)) return t('fault.json');
  if (kind === 'int64' || kind === 'decimal') return numberFault(text, limits);
  const length = kind === 'bytes' ? text.length / 2 : [...text].length;
  const digits = (limit) => ({ n: limit * (kind === 'bytes' ? 2 : 1) });
  if (length < limits.min) return t('fault.short', digits(limits.min));
  if (length > limits.max) return t('fault.long', digits(limits.max));
}

export const faultIn = (type, text, required) => (text ? faultOf(type, text) : required ? t('fault.required') : undefined);

/** A time in UTC as the reader's clock shows it, in the shortest form, which browsers use too. */
function toLocal(text) {
  const at = new Date(text);
  const shifted = new Date(0);
  shifted.setUTCFullYear(at.getFullYear(), at.getMonth(), at.getDate());
  shifted.setUTCHours(at.getHours(), at.getMinutes(), at.getSeconds(), at.getMilliseconds());
  return shifted.toJSON()?.replace(/(:00)?\.000Z$|0*Z$/, '') ?? '';
}

const hasMicroseconds = (text) => /\.\d{3}(?!0*Z)\d/.test(text ?? '');

/** `choiceText` gives the label of a value of one_of. `isBound`: it is one end of a range. `only` lists the values to offer. */
export function FieldInput({ type, multiline, isBound, only, choiceText = (choice) => choice, onText, ...rest }) {
  const { kind, choices = ['true', 'false'] } = typeOf(type);
  const common = { ...rest, onInput: (event) => onText(event.target.value) };
  const [isFine] = useState(() => !isBound && hasMicroseconds(rest.value));
  if (multiline || kind === 'json') return html`<textarea rows="3" ...${common} />`;
  // Without `max`, browsers take years of six digits.
  if (kind === 'date') return html`<input type="date" max="9999-12-31" ...${common} />`;
  // The input of the browser has no microseconds, so a time that has them is edited as text.
  if (kind === 'datetime' && !isFine)
    return html`<input type="datetime-local" step="any" max="9999-12-31T23:59" ...${rest} value=${toLocal(rest.value)}
      onInput=${(event) => onText(new Date(event.target.value).toJSON() ?? '')} />`;
  if (!only && kind !== 'bool' && kind !== 'one_of')
    return html`<input type="text" pattern=${patterns[kind]?.source} autocomplete="off" ...${common} />`;
  return html`
    <select ...${common}>
      <option value="" />
      ${(only ?? choices).map((each) => html`<option value=${each}>${kind === 'bool' ? t(`value.${each}`) : choiceText(each)}</option>`)}
    </select>`;
}

/**
 * An input that keeps its form from being sent while it has a `fault`. The message appears below it,
 * because the browser's own would not be in the chosen language. `refusal` is a message of the node.
 */
export function CheckedInput({ owner, field, fault, refusal, onText, ...rest }) {
  const box = useRef();
  const [tried, setTried] = useState({});
  const message = tried.incomplete ? t('fault.incomplete') : (tried.once && fault) || refusal;
  useLayoutEffect(() => box.current.firstChild.setCustomValidity(fault ?? ''));
  useLayoutEffect(() => void (refusal && box.current.firstChild.focus()), [refusal]);

  function onInvalid(event) {
    event.preventDefault();
    event.target.form.querySelector(':invalid:not(fieldset)').focus();
    setTried({ once: true, incomplete: event.target.validity.badInput || !fault });
  }

  function change(text) {
    setTried({ once: tried.once });
    onText(text);
  }

  return html`
    <span class="checked" ref=${box}>
      <${FieldInput} type=${owner.fields[field]} choiceText=${(choice) => choiceOf(owner, field, choice)}
        aria-invalid=${message ? 'true' : null} onInvalid=${onInvalid} onText=${change} ...${rest} />
      ${message && html`<small class="fault" role="alert">${message}</small>`}
    </span>`;
}

export function hintOf(type, text) {
  const { optional, kind, min = 0, max } = typeOf(type);
  const hint =
    kind === 'datetime' && hasMicroseconds(text) ? t('type.microseconds') : t(`type.${kind}`, { min: Number(min), max: Number(max) });
  return hint + (optional ? t('type.optional') : '');
}

/** A line of a form. */
export function Field({ owner, name, path = name, value, required, children, ...rest }) {
  const type = owner.fields[name];
  const fault = value && rest.only?.includes(value) === false ? t('fault.choice') : faultIn(type, value, required);
  return html`
    <label>
      <span><${Label} owner=${owner} name=${name} /> <span class="muted">${rest.only ? t('type.own') : hintOf(type, value)}</span></span>
      <${CheckedInput} owner=${owner} field=${name} name="field-${path}" value=${value} fault=${fault} aria-required=${required} ...${rest} />
      ${children}
    </label>`;
}

/** Only texts and bytes can be empty. */
export function needsInput(type) {
  const { optional, kind, min } = typeOf(type);
  return !optional && (min > 0 || (kind !== 'text' && kind !== 'bytes'));
}

/** The field that a Failure is about. A receipt has only its name, and the gateway names it in a sentence. */
export function refusedField(names, { code, detail = '' }) {
  if (!['wrong_type', 'out_of_range', 'missing_field', 'unknown_field', 'not_unique', 'missing_reference'].includes(code)) return;
  const found = detail.match(/^'?(\w+)(?:$|[[']| needs | has no )/) ?? detail.match(/(?:field|parameter) '?(\w+)/);
  return names.find((name) => name === found?.[1]);
}
