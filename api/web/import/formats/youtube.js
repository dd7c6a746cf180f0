// Google Takeout. Names and headers are translated, and only a shortened title connects a file with its row.
import { dsvFormat } from "../../vendor/d3-dsv.mjs";
import { folderOf, groupBy, keyOf, nameOf, timeOf, withoutExtension } from "../values.js";

const TABLE = /(^|\/)(v[ií]d[eé][oó]\w*|video's|video metadata|vaizdo įrašai)( ?\(\d+\))?\.csv$/i;
/** In other languages, the table is among these. Comments and playlists are elsewhere. */
const POSSIBLE_TABLE =
  /youtube[^/]*\/[^/]*(m[eé]ta|мета|μετα|メタ|메타|元数据|中繼|v[ií]d[eé]o|vaizdo)[^/]*\/[^/]+\.csv$/i;
const IN_ANY_PART = /(takeout[^/]*\/[^/]*youtube|youtube\smusic)[^/]*\/[^/]+\/[^/]+$/i;
const TIMESTAMP = /^\d{4}-\d\d-\d\dT[\d:.]+(Z|[+-][\d:]+)$/;
/** A spreadsheet saves a table with the delimiter of its language, and people add titles above the header. */
const DELIMITERS = [",", ";", "\t", "|"];
const ROWS_ABOVE_HEADER_MAX = 10;
/** What a spreadsheet makes of an id that it takes for a formula or a number. */
const CONVERTED_ID = /^[#=]|^Err:|^\d[.,]\d+E\+\d+$/;
const COUNTER = /\((\d+)\)$/;
/** A name between these lengths may have been cut. */
const CUT_BYTES_MIN = 40;
const CUT_CHARACTERS_MAX = 52;
const AUDIENCES = {
  public: /^(public|públic[oa]|publique|pubblico|öffentlich|openbaar|viešas)$/i,
  unlisted: /^(unlisted|nicht gelistet|non (répertoriée?|in elenco)|não listado|no listado|oculto|限定公開)$/i,
  private: /^(priv|prywat|非公開|비공개|私)/i,
};

/** @param {import("../scan.js").Scan} scan */
export async function readYouTube(scan) {
  const rows = new Map();
  const roots = [];
  for (const pattern of [TABLE, POSSIBLE_TABLE]) {
    if (roots.length > 0) break;
    for (const file of scan
      .matching(pattern)
      .filter(({ path }) => pattern === TABLE || !TABLE.test(path.normalize()))) {
      if (await scan.text(file, (text) => readTable(scan, file, text, rows))) roots.push(folderOf(file.path, 2));
    }
  }
  for (const root of roots) scan.roots.add(root);
  const files = scan.remaining().filter(({ path }) => IN_ANY_PART.test(path) || roots.includes(folderOf(path, 2)));
  const isUsable = (row) => !row.isUnusable;
  const matches = files.map((file) => matchOf(file, [...rows.values()])).filter((match) => match.rows.some(isUsable));
  const missing = new Set([...rows.values()].filter(isUsable));
  for (const group of groupBy(matches, (match) => match.rows.map((row) => row.key).join()).values()) {
    // Two exports may have the same file.
    const distinct = [...groupBy(group, ({ path, size }) => `${size} ${nameOf(path)}`).values()];
    for (const [, ...copies] of distinct) for (const { path } of copies) scan.skip("duplicate", path, path);
    addGroup(
      scan,
      distinct.map(([first]) => first),
    );
    for (const row of group[0].rows.filter((row) => missing.has(row)).slice(0, distinct.length)) missing.delete(row);
  }
  for (const { title } of missing) scan.skip("missing", title);
}

/** Adds the table's rows to `rows`, by key. Returns false if it is not a table of videos. */
function readTable(scan, file, text, rows) {
  const table = findTable(text);
  // Playlists and other programs' files can have the same name, but are in other folders.
  const path = file.path.normalize();
  if (!table && TABLE.test(path) && POSSIBLE_TABLE.test(path)) scan.skip("table", file.path);
  if (!table) return false;
  const { columns, lines, numbers } = table;
  scan.rows(file, lines, (cells) => {
    const cell = (column) => cells[columns[column]]?.trim();
    const title = cell("title");
    const name = fileNameOf(title);
    // If the row is unusable, its file must not get the audience of another row with the same title.
    const standIn = { key: `unusable:${rows.size}`, name, title, audience: "private", isUnusable: true };
    rows.set(standIn.key, standIn);
    // Nothing tells whether 03/01/2024 is in March, or in which time zone.
    const isConverted = (time) => time && !(/^\d{4}-/.test(time) && timeOf(time));
    if (CONVERTED_ID.test(cell("id")) || [cell("published"), cell("created")].some(isConverted)) {
      return scan.skip("converted", `${file.path}:${numbers.get(cells)}`);
    }
    const key = keyOf("youtube", cell("id") ?? `${cell("title")} ${cell("created")}`);
    const stated = Object.keys(AUDIENCES).find((it) => AUDIENCES[it].test(cell("privacy")?.normalize())) ?? "unknown";
    const isContradicted = rows.has(key) && rows.get(key).audience !== stated;
    rows.delete(standIn.key);
    rows.set(key, {
      key,
      name,
      title,
      description: cell("description"),
      time: timeOf(cell("published")) ?? timeOf(cell("created")),
      audience: isContradicted || /reject|fail|delet|remov/i.test(cell("state")) ? "private" : stated,
    });
  });
  return true;
}

/**
 * Returns the columns of a table of videos, its rows below the header, and their numbers in a spreadsheet.
 * @param {string} text
 * @returns {{ columns: Record<string, number>, lines: string[][], numbers: Map<string[], number> } | undefined}
 */
function findTable(text) {
  for (const delimiter of DELIMITERS) {
    const all = dsvFormat(delimiter).parseRows(text);
    const rows = all.filter((cells) => cells.some((cell) => cell.trim()));
    for (const [at, headers] of rows.slice(0, ROWS_ABOVE_HEADER_MAX + 1).entries()) {
      const lines = rows.slice(at + 1);
      // A row of a video can look like a translated header.
      if (headers.some((cell) => /\d-\d\d-\d\dT\d/.test(cell))) break;
      const columns = namedColumns(headers) ?? translatedColumns(headers, lines);
      if (columns) return { columns, lines, numbers: new Map(all.map((cells, index) => [cells, index + 1])) };
    }
  }
}

function namedColumns(headers) {
  const find = (pattern) => headers.findIndex((header) => pattern.test(header.trim()));
  const columns = {
    id: find(/^video id$/i),
    title: find(/^(video )?title( \(original\))?$/i),
    description: find(/^(video )?description( \(original\))?$/i),
    privacy: find(/^(privacy|visibility)$/i),
    state: find(/^(video state|status)$/i),
    created: find(/^(video create timestamp|time created)$/i),
    published: find(/^(video publish timestamp|time published)$/i),
  };
  return columns.title >= 0 && Math.max(columns.created, columns.published) >= 0 ? columns : null;
}

/** The second column is a duration. Title, privacy and state precede the first timestamp. */
function translatedColumns(headers, lines) {
  const isTime = (at) => lines.filter((cells) => TIMESTAMP.test(cells[at])).length * 2 >= lines.length;
  const created = headers.findIndex((_, at) => at >= 5 && isTime(at));
  if (!/[)）]$/.test(headers[1]) || created < 0) return null;
  // Besides the title, only the description is marked as "(original)".
  const description = headers.findIndex((header, at) => at > 1 && at < created - 3 && /[(（]/.test(header));
  return {
    id: 0,
    description,
    title: created - 3,
    privacy: created - 2,
    state: created - 1,
    created,
    published: created + 1,
  };
}

function fileNameOf(title) {
  return title
    .normalize()
    .replace(/[\\;'/%*|:"?<>_]+/g, "_")
    .replace(/[\s.]+$/, "")
    .trim();
}

/** Returns the file with all `rows` to which it could belong. */
function matchOf({ path, size }, rows) {
  const whole = withoutExtension(nameOf(path)).normalize();
  const stem = whole.replace(COUNTER, "");
  const mayBeCut = new TextEncoder().encode(whole).length >= CUT_BYTES_MIN && [...stem].length <= CUT_CHARACTERS_MAX;
  // A title may itself end in a counter or an extension.
  const names = [stem, whole, nameOf(path), nameOf(path).replace(/\(\d+\)(?=\.\w+$)/, "")].map(fileNameOf);
  // A cut through a surrogate pair leaves a replacement character.
  const start = names[0].replace(/[_\ufffd]$/, "");
  const found = rows.filter(({ name }) => names.includes(name) || (mayBeCut && name.startsWith(start)));
  const counter = found.some(({ name }) => name === names[1]) ? 0 : Number(whole.match(COUNTER)?.[1] ?? 0);
  return { path, size, stem, counter, rows: found };
}

/** Adds files that match the same rows. Unless there is one of each, they get only what those rows have in common. */
function addGroup(scan, files) {
  const [{ rows }] = files;
  const lacksRow = files.length > rows.length || files.some(({ counter }) => counter >= rows.length);
  const common = (name) => (rows.every((row) => row[name] === rows[0][name]) ? rows[0][name] : undefined);
  // The counters may differ in the next export, but the sizes do not.
  for (const equal of groupBy(files, ({ size }) => size).values()) {
    for (const [at, { path, size, stem }] of equal.entries()) {
      scan.add({
        file: path,
        key:
          rows.length === 1 && !lacksRow ? rows[0].key : keyOf("youtube", `${common("title") ?? stem} ${size} ${at}`),
        title: common("title") ?? stem,
        description: common("description"),
        time: rows.map((row) => row.time).sort()[0],
        audience: (!lacksRow && common("audience")) || "private",
      });
    }
  }
}
