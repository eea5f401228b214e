// Lists and records, which only parameters of actions can be. While it is edited, a value is a `draft`:
// a text, for a record an object of drafts, and for a list an array of {id, draft}.
import { number, t } from '../format.js';
import { html, useRef } from '../ui.js';
import { CheckedInput, faultIn, Field, hintOf, needsInput, valueFrom } from './fields.js';
import { fieldOf, isolated, Label, labelOf, typeOf } from './values.js';

const maxFirstRows = 10;
let lastRowId = 0;

const mapped = (object, convert) => Object.fromEntries(Object.entries(object).map(([name, each]) => [name, convert(each, name)]));
const newRow = (type) => ({ id: ++lastRowId, draft: newDraft(type) });

export function newDraft(type) {
  const { optional, element, members, min = 0 } = typeOf(type);
  if (element) return Array.from({ length: optional ? 0 : Math.min(min, maxFirstRows) }, () => newRow(element));
  return members ? mapped(members, (member) => newDraft(optional ? `optional(${member})` : member)) : '';
}

const isBlank = (draft) => (Array.isArray(draft) || typeof draft === 'string' ? draft.length === 0 : Object.values(draft).every(isBlank));
const isLeftOut = (type, draft) => typeOf(type).optional && isBlank(draft);

/** The value of an operation. Null for an optional one in which nothing is entered. */
export function valueOf(type, draft) {
  const { element, members } = typeOf(type);
  if (isLeftOut(type, draft)) return null;
  if (element) return draft.map((row) => valueOf(element, row.draft));
  if (!members) return valueFrom(type, draft);
  return Object.fromEntries(
    Object.entries(mapped(members, (member, name) => valueOf(member, draft[name]))).filter(([, value]) => value !== null),
  );
}

/** The owner of the members of a record, with their labels. */
function ownerOf(owner, name, members) {
  const labels = Object.entries(owner.labels ?? {}).filter(([path]) => path.startsWith(`${name}.`));
  return { fields: members, labels: Object.fromEntries(labels.map(([path, label]) => [path.slice(name.length + 1), label])) };
}

function Cell({ owner, name, path, label, draft, change, isUnused }) {
  const type = owner.fields[name];
  const { element, members } = typeOf(type);
  if (element || members) return html`<${element ? Grid : Members} ...${{ owner, name, path, draft, change, isUnused }} />`;
  const required = !isUnused && needsInput(type);
  return html`
    <${CheckedInput} owner=${owner} field=${name} name="field-${path}" aria-label=${label} aria-required=${required} value=${draft}
      fault=${faultIn(type, draft, required)} onText=${change} />`;
}

function Grid({ owner, name, path, draft: rows, change }) {
  const adder = useRef();
  const { element, optional, min = 0, max } = typeOf(owner.fields[name]);
  const { members } = typeOf(element);
  const columns = members ? ownerOf(owner, name, members) : { fields: { [name]: element }, labels: owner.labels };
  const names = Object.keys(columns.fields);

  function remove(place) {
    change(rows.toSpliced(place, 1));
    setTimeout(() => adder.current?.focus()); // the button that had the focus is gone
  }

  const line = ({ id, draft }, place) => html`
    <tr key=${id}>
      <th scope="row">${number(place + 1)}</th>
      ${names.map(
        (column) => html`
        <td>
          <${Cell} owner=${columns} name=${column} path="${path}.${place}${members ? `.${column}` : ''}" draft=${members ? draft[column] : draft}
            label=${t('grid.cell', { name: isolated(labelOf(columns, column)), n: place + 1 })}
            change=${(next) => change(rows.with(place, { id, draft: members ? { ...draft, [column]: next } : next }))} />
        </td>`,
      )}
      <td>
        <button type="button" class="quiet" aria-label=${t('grid.remove', { n: place + 1 })} disabled=${!optional && rows.length <= min}
          onClick=${() => remove(place)}>×</button>
      </td>
    </tr>`;
  return html`
    ${
      rows.length > 0 &&
      html`
      <div class="scroll">
        <table class="grid">
          <thead><tr>
            <td />${names.map((column) => html`<th scope="col"><${Label} owner=${columns} name=${column} /><small>${hintOf(columns.fields[column])}</small></th>`)}<td />
          </tr></thead>
          <tbody>${rows.map(line)}</tbody>
        </table>
      </div>`
    }
    <button type="button" ref=${adder} disabled=${rows.length >= max} onClick=${() => change([...rows, newRow(element)])}>${t('grid.add')}</button>`;
}

/** `isUnused`: it is a part of an optional record in which nothing is entered, so nothing is required. */
function Members({ owner, name, path, draft, change, isUnused }) {
  const inner = ownerOf(owner, name, typeOf(owner.fields[name]).members);
  const isSkipped = isUnused || isLeftOut(owner.fields[name], draft);
  return html`
    <div class="members">
      ${Object.keys(inner.fields).map(
        (member) => html`
        <${Parameter} owner=${inner} name=${member} path="${path}.${member}" draft=${fieldOf(draft, member)} isUnused=${isSkipped}
          change=${(next) => change({ ...draft, [member]: next })} />`,
      )}
    </div>`;
}

/** A line of a form, for any type. The other properties are those of Field. */
export function Parameter({ owner, name, path = name, draft, change, isUnused, ...rest }) {
  const type = owner.fields[name];
  const { element, members } = typeOf(type);
  if (!element && !members)
    return html`<${Field} owner=${owner} name=${name} path=${path} value=${draft} onText=${change} required=${!isUnused && needsInput(type)} ...${rest} />`;
  return html`
    <div class="nested" role="group" aria-label=${labelOf(owner, name)}>
      <span><${Label} owner=${owner} name=${name} /> <span class="muted">${hintOf(type)}</span></span>
      <${Cell} ...${{ owner, name, path, draft, change, isUnused }} />
      ${rest.refusal && html`<small class="fault" role="alert">${rest.refusal}</small>`}
    </div>`;
}
