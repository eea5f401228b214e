// The preview of a file, with the menus that say how to read it.
import { Failure } from '../../api.js';
import { list, t } from '../../format.js';
import { Badge, Card, Problem, Table, Value } from '../../parts/basics.js';
import { faultOf, FieldInput } from '../../parts/fields.js';
import { choiceOf, isolated, labelOf, Name, textOf, titleOf, typeOf } from '../../parts/values.js';
import { html } from '../../ui.js';
import { chooseForm, chooseRules, chooseTable, update } from './work.js';

const encodings = ['UTF-8', 'GB18030', 'BIG5', 'UTF-16LE', 'UTF-16BE', 'WINDOWS-1252'];
const headerRows = Array.from({ length: 30 }, (_, i) => i + 1);
const footerRows = [1, 2, 3, 4, 5];
const maxColumnsShown = 40;

/** `options` lists [value, text]. Without `label`, it needs an `aria-label`. */
function Menu({ label, value, options, onPick, isOpen, ...rest }) {
  const menu = html`
    <select value=${value ?? ''} aria-invalid=${isOpen ? 'true' : null} onChange=${(event) => onPick(event.target.value)} ...${rest}>
      ${options.map(([each, text]) => html`<option value=${each}>${text}</option>`)}
    </select>`;
  return label ? html`<label><small>${label}</small>${menu}</label>` : menu;
}

const same = (text) => [text, text];
const fieldOptions = (table, names) => names.map((name) => [name, labelOf(table, name)]);

/** Why the comparison cannot start yet, if there is a reason. */
export function failedPreconditionOf({ table, rules, where }) {
  if (!table) return t('compare.need_table');
  if (!rules) return null;
  const names = (fields) => ({ names: list(fields.map((name) => isolated(labelOf(table, name)))) });
  const missing = table.key.filter((name) => !rules.some((x) => x.field === name));
  const openIn = (notation) => rules.filter((x) => x[notation] === '').map((x) => x.field);
  const open = ['order', 'decimal'].find((notation) => openIn(notation).length);
  if (missing.length) return t('compare.need_key', names(missing));
  if (open) return t(`compare.need_${open}`, names(openIn(open)));
  return where && (where.value ? faultOf(table.fields[where.field], where.value) : t('compare.need_value', names([where.field])));
}

function Source({
  work: {
    tables,
    table,
    form,
    preview: { sheets, sheet: read, encoding, fault },
  },
}) {
  const automatic = (found) => ['', found ? t('compare.found', { found }) : t('compare.automatic')];
  const titles = tables.map((x) => [x.table, titleOf(x) === x.table ? x.table : `${titleOf(x)} (${x.table})`]);
  return html`
    <div class="padded menus">
      <${Menu} label=${t('table')} name="table" value=${table?.table} isOpen=${!table && !fault} options=${table ? titles : [['', t('compare.pick')], ...titles]}
        onPick=${(name) => chooseTable(tables.find((x) => x.table === name))} />
      ${
        sheets.length
          ? html`
        <${Menu} label=${t('compare.sheet')} name="sheet" value=${form.sheet ?? read ?? sheets[0]} options=${sheets.map(same)} onPick=${(sheet) => chooseForm({ sheet })} />`
          : html`
        <${Menu} label=${t('compare.encoding')} name="encoding" value=${form.encoding} options=${[automatic(!form.encoding && encoding), ...encodings.map(same)]}
          onPick=${(name) => chooseForm({ encoding: name })} />`
      }
      <${Menu} label=${t('compare.header')} name="header" value=${form.header_row} options=${[automatic(), ...headerRows.map((line) => [line, t('compare.line', { line })])]}
        onPick=${(row) => chooseForm({ header_row: row })} />
      <${Menu} label=${t('compare.last_lines')} name="footer" value=${form.keeps_footers ? 'records' : form.footer_rows}
        options=${[automatic(), ['records', t('compare.last_lines.records')], ...footerRows.map((n) => [n, t('compare.last_lines.footer', { n })])]}
        onPick=${(choice) => chooseForm({ keeps_footers: choice === 'records', footer_rows: choice === 'records' ? '' : choice })} />
    </div>`;
}

function Notation({ table, rule, set }) {
  const { kind, choices = ['true', 'false'] } = typeOf(table.fields[rule.field]);
  const menu = (name, options, isOpen = rule[name] === '') => html`
    <${Menu} label=${t(`compare.${name}`)} name=${name} value=${rule[name] ?? options[0][0]} isOpen=${isOpen}
      options=${isOpen ? [['', t('compare.pick')], ...options] : options} onPick=${(value) => set({ [name]: value })} />`;
  if (kind === 'int64' || kind === 'decimal')
    return [
      menu('decimal', [
        ['.', '1,234.50'],
        [',', '1.234,50'],
      ]),
      kind === 'decimal' &&
        menu('decimals', [
          ['0', t('compare.unscaled')],
          ['2', '1250 → 12.50'],
          ['3', '1250 → 1.250'],
          ['4', '1250 → 0.1250'],
        ]),
    ];
  if (kind.includes('date'))
    return [
      menu(
        'order',
        ['ymd', 'dmy', 'mdy'].map((x) => [x, t(`compare.${x}`)]),
      ),
      rule.zone && menu('zone', [...new Set([rule.zone, 'UTC', ...Intl.supportedValuesOf('timeZone')])].map(same)),
    ];
  if (kind !== 'one_of' && kind !== 'bool')
    return html`<label class="choice"><input type="checkbox" checked=${Boolean(rule.trim)} onChange=${(event) => set({ trim: event.target.checked })} />${t('compare.trim')}</label>`;
  const meanings = [
    ['', t('compare.pick')],
    ...choices.map((x) => [x, kind === 'bool' ? t(`value.${x}`) : choiceOf(table, rule.field, x)]),
  ];
  return rule.values
    ?.filter((x) => x.in_file)
    .map(
      (pair) => html`
    <${Menu} label=${html`<${Name}>${t('compare.means', { text: isolated(pair.text) })}<//>`} name="value-${pair.text}" value=${pair.value} options=${meanings} isOpen=${!pair.value}
      onPick=${(value) => set({ values: rule.values.map((x) => (x === pair ? { ...x, value } : x)) })} />`,
    );
}

const Sample = ({ table, rule: { field, guessed, sample = {} } }) => html`
  <div class="sample">
    ${guessed && html`<${Badge} tone="warn">${t('compare.guessed')}<//>`}
    ${'value' in sample && html`<small><${Name}>${sample.text}<//> → <span class="shown"><${Name}>${textOf(table, field, sample.value)}<//></span></small>`}
    ${
      sample.unfit > 0 &&
      html`
      <small class="fault">${t('compare.unfit', { n: sample.unfit })} “<${Name}>${sample.unfit_text}<//>” ${t(`row.${sample.unfit_code}`)}</small>`
    }
  </div>`;

function Column({ column, table, rules }) {
  const rule = rules.find((x) => x.column === column);
  const assign = (field) => chooseRules([...rules.filter((x) => x !== rule && x.field !== field), ...(field ? [{ field, column }] : [])]);
  return html`
    <div class="column" data-column=${column}>
      <${Menu} label=${html`<b class="shown"><${Name}>${column}<//></b>`} name="field" value=${rule?.field} onPick=${assign}
        options=${[['', t('compare.ignore')], ...fieldOptions(table, Object.keys(table.fields))]} />
      ${
        rule &&
        html`
        <div class="menus"><${Notation} table=${table} rule=${rule} set=${(changes) => chooseRules(rules.map((x) => (x === rule ? { ...x, ...changes } : x)))} /></div>
        <${Sample} table=${table} rule=${rule} />`
      }
    </div>`;
}

function Selection({ table, rules, where }) {
  const names = Object.keys(table.fields).filter(
    (name) => rules.some((x) => x.field === name) && !table.fields[name].includes('encrypted('),
  );
  return html`
    <div class="padded menus">
      <${Menu} label=${t('compare.where')} name="where" value=${where?.field} options=${[['', t('compare.all_rows')], ...fieldOptions(table, names)]}
        onPick=${(field) => update({ where: field ? { field, value: '' } : null })} />
      ${
        where &&
        html`
        <label><small>${t('compare.equals')}</small>
          <${FieldInput} key=${where.field} name="where-value" type=${table.fields[where.field]} value=${where.value}
            choiceText=${(choice) => choiceOf(table, where.field, choice)} onText=${(value) => update({ where: { ...where, value } })} />
        </label>`
      }
    </div>`;
}

export function Mapping({ work }) {
  const {
    preview: { fault, columns, rows },
    table,
    rules,
    remember,
    wasSaved,
  } = work;
  const cells = columns
    ?.slice(0, maxColumnsShown)
    .map((column, i) => [html`<${Name}>${column}<//>`, (row) => row.cells[i] && html`<${Value} of=${row.cells[i]} />`, 'clipped']);
  return html`
    ${fault && html`<${Problem} error=${new Failure(fault)} />`}
    <${Card}>
      <${Source} work=${work} />
      ${!fault && html`<${Table} rows=${rows} columns=${[[t('compare.line_number'), (row) => row.line, 'muted'], ...cells]} />`}
    <//>
    ${
      !fault &&
      rules &&
      html`
      <${Card} title=${t('compare.columns')} actions=${wasSaved && html`<${Badge} tone="good">${t('compare.was_saved')}<//>`}>
        ${columns.map((column) => html`<${Column} key=${column} column=${column} table=${table} rules=${rules} />`)}
        <${Selection} ...${work} />
        <footer>
          <label class="choice"><input type="checkbox" name="remember" checked=${remember} onChange=${(event) => update({ remember: event.target.checked })} />${t('compare.remember')}</label>
        </footer>
      <//>`
    }`;
}
