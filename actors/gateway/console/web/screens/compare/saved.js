// The mappings that this browser remembers, by table and header line, and the guess of a table.
const maxSaved = 30;

function all() {
  try {
    return JSON.parse(localStorage.getItem('mappings')).filter((x) => Array.isArray(x.rules));
  } catch {
    return [];
  }
}

const fits = (saved, columns) => JSON.stringify(saved.columns) === JSON.stringify(columns);

/** The newest first. */
export const savedFor = (columns) => all().filter((x) => fits(x, columns));

/** With `remember` false, forgets the mapping. No values of rows are kept, except the texts of choices. */
export function save({ table: { table }, preview: { columns }, rules, remember }) {
  const plain = ({ sample, guessed, values, ...rule }) => ({ ...rule, values: values?.filter((x) => x.value) });
  const others = all().filter((x) => x.table !== table || !fits(x, columns));
  const own = remember ? [{ table, columns, rules: rules.map(plain) }] : [];
  try {
    localStorage.setItem('mappings', JSON.stringify([...own, ...others].slice(0, maxSaved)));
  } catch {
    /* the storage is full; the comparison does not need it */
  }
}

/** The table of the last such file, or else the only one with its key and the most fields among the columns. */
export function guessTable(tables, columns) {
  const plain = (text) => text.toLowerCase().replace(/[ _.-]/g, '');
  const titles = new Set(columns.flatMap((x) => [x, x.replace(/ \([^(]*\)$/, '')]).map(plain)); // exports name the time zone
  const score = (table) => {
    const has = (name) =>
      [name, ...Object.values(Object.hasOwn(table.labels ?? {}, name) ? table.labels[name] : {})].some((x) => titles.has(plain(x)));
    return table.key.every(has) ? Object.keys(table.fields).filter(has).length : 0;
  };
  const most = Math.max(1, ...tables.map(score));
  const best = tables.filter((x) => score(x) === most);
  return tables.find((x) => x.table === savedFor(columns)[0]?.table) ?? (best.length === 1 ? best[0] : undefined);
}
