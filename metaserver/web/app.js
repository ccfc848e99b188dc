// The state of the cluster, live. Names come from users: they only ever become text, never HTML.
'use strict';

const $ = (selector, from = document) => from.querySelector(selector);

// Shows the characters that would reverse the rest of a line as their code points.
const plain = text => text.replace(/[\u202a-\u202e\u2066-\u2069]/g, c => `<U+${c.charCodeAt(0).toString(16).toUpperCase()}>`);
const nodeOf = child => typeof child === 'string' ? new Text(plain(child)) : child;

// make('li', {class: 'x'}, 'text', otherElement)
function make(name, attributes, ...children) {
  const element = name.startsWith('svg:') ? document.createElementNS('http://www.w3.org/2000/svg', name.slice(4)) : document.createElement(name);
  for (const [key, value] of Object.entries(attributes || {})) element.setAttribute(key, value);
  element.append(...children.map(nodeOf));
  return element;
}

// Gives `parent` these children by changing only what differs, so that the selection and the focus stay.
function update(parent, ...children) {
  const wanted = children.map(nodeOf);
  wanted.forEach((node, i) => {
    const old = parent.childNodes[i];
    if (old?.isEqualNode(node)) return;
    if (!old || (old.nodeName === 'LI' && wanted.slice(i + 1).some(later => later.isEqualNode(old)))) parent.insertBefore(node, old ?? null);
    else if (old.nodeName !== node.nodeName) old.replaceWith(node);
    else if (old instanceof Text) old.data = node.data;
    else {
      for (const name of old.getAttributeNames()) if (!node.hasAttribute(name)) old.removeAttribute(name);
      for (const {name, value} of node.attributes) old.setAttribute(name, value);
      update(old, ...node.childNodes);
    }
  });
  while (parent.childNodes.length > wanted.length) parent.lastChild.remove();
}

// ---- numbers for people ----

function scaled(value, step, units, space = ' ') {
  let i = 0;
  while (Math.abs(value) >= step && i < units.length - 1) { value /= step; i++; }
  return (value >= 100 || value === Math.round(value) ? Math.round(value) : value.toFixed(value >= 10 ? 1 : 2).replace(/\.?0+$/, '')) + space + units[i];
}
const bytes = n => scaled(n, 1024, ['B', 'KiB', 'MiB', 'GiB', 'TiB', 'PiB']);
const number = n => n < 100000 ? Math.round(n).toLocaleString('en') : scaled(n, 1000, ['', 'k', 'M', 'G'], '');
const rate = n => n < 10 ? n.toFixed(n && n < 1 ? 1 : 0) : number(n);
const time = s => s === 0 ? '0' : s < 1e-3 ? Math.round(s * 1e6) + ' µs' : s < 1 ? scaled(s * 1e3, 1e9, ['ms']) : scaled(s, 1e9, ['s']);
const percent = part => (part * 100).toFixed(1) + ' %';
function span(seconds) {
  const [unit, size] = [['day', 86400], ['hour', 3600], ['minute', 60], ['second', 1]].find(([, s]) => seconds >= s) || ['second', 1];
  const n = Math.round(seconds / size);
  return `${n} ${unit}${n === 1 ? '' : 's'}`;
}
const count = (n, one) => `${number(n)} ${one}${n === 1 ? '' : 's'}`;
const clock = date => date.toLocaleTimeString([], {hour12: false});

// ---- charts ----

const ago = date => date ? span(Math.max(0, (Date.now() - Date.parse(date)) / 1000)) + ' ago' : 'never';

// Rows of cells under headings; the first cell names the row.
function fillTable(table, headings, rows) {
  update(table, make('tr', {}, ...headings.map(h => make('th', {scope: 'col'}, h))), ...rows.map(([name, ...cells]) =>
    make('tr', {}, make('th', {scope: 'row'}, name), ...cells.map(cell => make('td', {}, cell)))));
}

// Where nothing was done no time was taken: null, and a gap in the line.
const CHARTS = [
  {title: 'Metadata operations', unit: v => rate(v) + '/s', series: [['operations', s => s.operations_per_second]]},
  {title: 'Latency of metadata operations', unit: time, series: [['mean', s => s.operation_mean_seconds || null], ['99th percentile', s => s.operation_p99_seconds || null]]},
  {title: 'Throughput', unit: v => bytes(v) + '/s', binary: true, series: [['read', s => s.read_bytes_per_second], ['written', s => s.written_bytes_per_second]]},
  {title: 'Latency of reads and writes', unit: time, series: [['mean', s => s.transfer_mean_seconds || null]]},
];
const COLORS = ['var(--first)', 'var(--second)'];
const HEIGHT = 130, LEFT = 62, BOTTOM = 20;

// The next round number above the greatest value.
function ceiling(value, binary) {
  if (!(value > 0)) return 1;
  const base = binary ? 1024 ** Math.floor(Math.log(value) / Math.log(1024)) : 1;
  const power = base * 10 ** Math.floor(Math.log10(value / base));
  return [1, 2, 4, 5, 10].find(f => f * power >= value) * power;
}

const pointers = new Map();  // for the chart under the pointer: its place, as a part of the chart's width

function draw(figure, chart, samples) {
  const width = Math.max(figure.clientWidth - 34, 200);
  const now = samples.length ? samples[samples.length - 1].at : Date.now();
  const start = Math.min(samples.length ? samples[0].at : now, now - 300e3);
  const all = chart.series.map(([, value]) => samples.map(value));
  const top = ceiling(Math.max(0, ...all.flat()), chart.binary);
  const x = at => LEFT + (at - start) / (now - start) * (width - LEFT);
  const y = value => 6 + (1 - value / top) * (HEIGHT - BOTTOM - 6);
  const svg = make('svg:svg', {role: 'img', viewBox: `0 0 ${width} ${HEIGHT}`, preserveAspectRatio: 'none'});
  for (const part of [0, .5, 1]) {
    svg.append(make('svg:line', {class: 'grid', x1: LEFT, x2: width, y1: y(part * top), y2: y(part * top)}),
               make('svg:text', {x: LEFT - 8, y: y(part * top) + 4, 'text-anchor': 'end'}, part ? chart.unit(part * top) : '0'));
  }
  svg.append(make('svg:text', {x: LEFT, y: HEIGHT - 3}, span((now - start) / 1000) + ' ago'),
             make('svg:text', {x: width, y: HEIGHT - 3, 'text-anchor': 'end'}, 'now'));
  all.forEach((values, i) => {
    // A metaserver that was down leaves a gap, too.
    const follows = j => j && values[j - 1] !== null && samples[j].at - samples[j - 1].at < 3000 * Math.max(5, samples[j].window_seconds);
    const place = j => `${x(samples[j].at).toFixed(1)} ${y(values[j]).toFixed(1)}`;
    const line = values.map((value, j) => value === null ? '' : (follows(j) ? 'L' : 'M') + place(j)).join('');
    // A sample without neighbours makes no line, so it gets a dot.
    const isLone = j => values[j] !== null && !follows(j) && ((values[j + 1] ?? null) === null || !follows(j + 1));
    const dots = values.map((value, j) => isLone(j) ? `M${place(j)}h0` : '').join('');
    svg.append(make('svg:path', {d: line, stroke: COLORS[i]}), make('svg:path', {class: 'dots', d: dots, stroke: COLORS[i]}));
  });

  // The caption tells of the sample under the pointer, or else of the newest.
  const pointed = pointers.has(figure) && samples.length ? start + (pointers.get(figure) * width - LEFT) / (width - LEFT) * (now - start) : null;
  const sample = pointed === null ? samples.at(-1) : samples.reduce((a, b) => Math.abs(a.at - pointed) < Math.abs(b.at - pointed) ? a : b);
  const caption = make('figcaption', {}, chart.title, ...chart.series.map(([name, value], i) =>
    make('span', {}, ...chart.series.length > 1 ? [make('i', {style: `background: ${COLORS[i]}`})] : [],
         `${name} ${sample && value(sample) !== null ? chart.unit(value(sample)) : '–'}`)));
  svg.setAttribute('aria-label', caption.textContent + `; maximum of the last ${span((now - start) / 1000)}: ` + chart.unit(Math.max(0, ...all.flat())));
  if (pointed !== null) {
    svg.append(make('svg:line', {class: 'cursor', x1: x(sample.at), x2: x(sample.at), y1: 6, y2: HEIGHT - BOTTOM}));
    caption.append(make('span', {}, range ? new Date(sample.at).toLocaleString() : clock(new Date(sample.at))));
  }
  update(figure, caption, svg);
}

function makeFigure(chart) {
  const figure = make('figure');
  figure.onpointermove = event => {
    const box = $('svg', figure).getBoundingClientRect();
    pointers.set(figure, (event.clientX - box.left) / box.width);
    draw(figure, chart, history);
  };
  figure.onpointerleave = () => {
    pointers.delete(figure);
    draw(figure, chart, history);
  };
  return figure;
}

let history = [], range = '';  // as the path of the question ends
$('#range').onclick = event => {
  if (!event.target.matches('button')) return;
  range = event.target.value;
  for (const button of $('#range').children) button.setAttribute('aria-pressed', button === event.target);
  askHistory().catch(() => {});
};
async function askHistory() {
  const asked = range, past = await ask('api/history' + asked);
  if (asked !== range) return;
  history = past.samples.map(s => ({...s, at: Date.parse(s.time)}));
  showHistory();
}
function showHistory() {
  const box = $('#charts');
  if (!box.children.length) box.append(...CHARTS.map(makeFigure));
  CHARTS.forEach((chart, i) => draw(box.children[i], chart, history));
}

// ---- the rest of the page ----

const SIGNS = {good: '✓', info: '·', warning: '!', error: '✕'};

const FEW_FINDINGS = 10, FEW_SERVERS = 40, MOST_DISKS = 20, MOST_BUSY = 8;
const sum = (list, value) => list.reduce((all, one) => all + value(one), 0);
const command = text => make('code', {}, text);

function groups(list, key) {
  const all = new Map();
  for (const one of list) (all.get(key(one)) ?? all.set(key(one), []).get(key(one))).push(one);
  return [...all];
}

// Of many findings of one kind, the first three.
function folded(checks) {
  const like = new Map(groups(checks, c => c.code));
  return checks.flatMap(check => {
    const all = like.get(check.code);
    if (all.length <= FEW_FINDINGS) return [check];
    return check === all[0] ? [...all.slice(0, 3), {...check, text: `and ${number(all.length - 3)} more`}] : [];
  });
}

function showVerdict(severity, text, title) {
  $('#health').className = severity;
  update($('#health'), `${SIGNS[severity]} ${text}`);
  document.title = title;
}

// A problem, with its effects and the next steps after the last finding of its kind, as `shoal health` has them.
function problem(check, next, health) {
  const details = next?.code === check.code ? [] : [
    ...health.filter(c => c.cause === check.code).map(c => `so: ${c.text} (${c.code})`),
    ...[...new Set(health.filter(c => (c.cause ?? c.code) === check.code && c.next).map(c => `next: ${c.next}`))].slice(0, FEW_FINDINGS)];
  return make('li', {}, make('b', {class: check.severity}, check.code), check.text, ' ', make('small', {}, command('shoal health ' + check.code)),
              ...details.map(text => make('p', {class: 'soft'}, text)));
}

function showHealth(status) {
  const worst = status.health.some(c => c.severity === 'error') ? 'error' : status.healthy ? 'good' : 'warning';
  const causes = status.health.filter(c => !c.cause), troubles = causes.filter(c => c.severity !== 'info').length;
  const problems = !status.complete && status.troubles.length === 1 ? 'Not known yet' : count(troubles, 'problem');
  showVerdict(worst, status.healthy ? 'All is well' : problems, (status.healthy ? '' : `(${troubles}) `) + 'Shoal');
  $('#troubles').hidden = !status.health.length;
  update($('#troubles h2'), status.healthy ? 'Notes' : 'Problems');
  update($('#troubles ul'), ...folded(causes).map((check, i, all) => problem(check, all[i + 1], status.health)));
  update($('#cluster'), `cluster ${status.cluster.slice(0, 8)}, version ${status.version}, up ${span(status.uptime_seconds)}`);
}

function showFigures(status) {
  const a = status.activity, clients = status.clients.length + (status.clients_left_out ?? 0);
  const figures = [
    [bytes(status.file_bytes), `in ${count(status.inodes, 'file')}`],
    [percent(status.filled_bytes / Math.max(1, status.capacity_bytes)), `full; ${bytes(status.used_bytes)} stored on ${bytes(status.capacity_bytes)}`],
    [rate(a.operations_per_second) + '/s', 'metadata operations'],
    [bytes(a.read_bytes_per_second) + '/s', 'read'],
    [bytes(a.written_bytes_per_second) + '/s', 'written'],
    [number(clients), clients === 1 ? 'client' : 'clients'],
  ];
  update($('#figures'), ...figures.map(([value, what]) => make('p', {}, make('strong', {}, value), make('span', {class: 'soft'}, what))));
}

// A name, a bar and the fill, of one server or of a rack.
function fillRow(name, servers, mean) {
  const capacity = sum(servers, s => s.capacity_bytes), fill = sum(servers, s => s.filled_bytes) / Math.max(1, capacity);
  const bar = make('div', {class: 'bar', role: 'img', 'aria-label': percent(fill) + ' full'}, make('b', {style: `width: ${fill * 100}%`}));
  if (mean !== null) bar.append(make('u', {style: `left: ${mean * 100}%`}));
  return make('li', servers.some(s => s.state === 'live') ? {} : {class: 'away'}, name, bar, make('span', {class: 'soft'}, `${percent(fill)} of ${bytes(capacity)}`));
}

const isDown = server => server.state !== 'live';

function serverRow(server, mean) {
  const name = make('span', {}, server.name);
  if (server.class) name.append(' ', make('small', {class: 'soft'}, server.class));
  if (isDown(server)) name.append(make('span', {class: 'tag ' + (server.state === 'dead' ? 'error' : 'warning')}, server.state));
  return fillRow(name, [server], mean);
}

const openRacks = new Set();

// The racks with the most servers down come first. A rack's button shows its servers.
function rackRows(status, mean) {
  const racks = groups(status.servers, s => s.rack).map(([rack, servers]) => ({rack, servers, down: sum(servers, isDown)}));
  racks.sort((a, b) => b.down - a.down || a.rack.localeCompare(b.rack, 'en', {numeric: true}));
  return racks.flatMap(({rack, servers, down}) => {
    const open = openRacks.has(rack);
    const button = make('button', {type: 'button', 'aria-expanded': open, value: rack}, rack || 'no rack');
    const state = down ? make('span', {class: 'tag error'}, `${down} of ${servers.length} down`) : make('small', {}, ' ' + count(servers.length, 'server'));
    const inside = open ? servers.sort((a, b) => isDown(b) - isDown(a)).map(server => serverRow(server, mean)) : [];
    for (const row of inside) row.classList.add('inside');
    return [fillRow(make('span', {}, button, state), servers, mean), ...inside];
  });
}

function showServers(status) {
  const live = status.servers.length - sum(status.servers, isDown), many = status.servers.length > FEW_SERVERS;
  const mean = live > 1 ? status.filled_bytes / Math.max(1, status.capacity_bytes) : null;
  update($('#servers small'), `${live} of ${status.servers.length} live` + (live > 1 ? '; the mark shows the mean fill' : ''));
  const list = $('#servers ul');
  list.classList.toggle('racks', many);
  update(list, ...(many ? rackRows(status, mean) : status.servers.map(server => serverRow(server, mean))));
  list.onclick = ({target}) => {
    if (!target.matches('button')) return;
    if (!openRacks.delete(target.value)) openRacks.add(target.value);
    showServers(status);
  };
}

function scrubbing(scrub) {
  if (!scrub) return '–';
  const found = scrub.errors || scrub.last_pass_errors;
  return (scrub.running ? `${percent(scrub.done_ratio)} of a pass` : ago(scrub.last_pass_ended)) + (found ? `, ${count(found, 'error')}` : '');
}

function showMetaservers({metaservers}) {
  $('#metaservers').hidden = !metaservers;
  if (!metaservers) return;
  update($('#metaservers small'), metaservers.survives_one_failure ? 'any one may fail' :
    `one more failure can stop the file system, as ${metaservers.why_not}`);
  fillTable($('#metaservers table'), ['metaserver', 'state', 'address', 'version', 'etcd'], metaservers.members.map(one =>
    [one.name, one.text, one.address, one.version || '–', one.etcd_votes ? 'votes' : one.etcd_problem || '–']));
}

function showAreas({areas}) {
  $('#areas').hidden = !areas || !(areas.directories.length || areas.trash_names);
  if (!areas) return;
  update($('#areas small'), `${bytes(areas.trash_bytes)} in the trash, ${bytes(areas.snapshot_bytes)} in ${count(areas.snapshots, 'snapshot')}` +
    (areas.directories_left_out ? `; ${number(areas.directories_left_out)} more not shown` : ''));
  const marked = (text, warn) => make('span', warn ? {class: 'tag warning'} : {}, text);
  fillTable($('#areas table'), ['directory', 'used of its quota', 'largest owners', 'trash', 'snapshots', 'newest'], areas.directories.map(({quota, ...one}) => [
    one.label,
    quota ? marked(quota.text, quota.near) : '–',
    quota?.owners?.length ? make('span', {}, ...quota.owners.map(owner => make('div', {}, marked(owner.text, owner.near)))) : '–',
    one.trash || one.trash_names ? bytes(one.trash_bytes) : '–',
    one.snapshots ? `${number(one.snapshots)} (${bytes(one.snapshot_bytes)})` : '–',
    marked(one.snapshots ? ago(one.newest_snapshot_time) : '–', one.schedule_failure)]));
}

function showDisks(status) {
  const known = (server, state) => state === 'ok' && isDown(server) ? 'server down' : state;
  let disks = status.servers.flatMap(server => server.disks.map(disk => [`${server.name}:${disk.path}`, {...disk, state: known(server, disk.state)}]));
  const leftOut = (server, state) => sum(Object.entries(server.disks_left_out ?? {}), ([reported, n]) => known(server, reported) === state ? n : 0);
  const states = ['ok', 'failed', 'hung', 'full', 'server down'].map(state =>
    [state, sum(disks, ([, disk]) => disk.state === state) + sum(status.servers, server => leftOut(server, state))]);
  const many = status.servers.some(server => server.disks_left_out);
  update($('#disks small'), ...many ? [
    states.filter(([, n]) => n).map(([state, n]) => `${number(n)} ${state}`).join(', ') + '; to list all: ', command('shoal servers --all')] : []);
  if (many) disks = disks.sort(([, a], [, b]) => (a.state === 'full') - (b.state === 'full')).slice(0, MOST_DISKS);
  $('#disks table').hidden = many && !disks.length;
  fillTable($('#disks table'), ['disk', 'state', 'full', 'of', 'verified'], disks.map(([name, disk]) => [
    name, make('span', disk.state === 'ok' ? {} : {class: 'tag ' + (disk.state === 'full' ? 'warning' : 'error')}, disk.state),
    percent(disk.filled_bytes / Math.max(1, disk.capacity_bytes)), bytes(disk.capacity_bytes), scrubbing(disk.scrub)]));
}

const LOAD = ['operations', 'reading', 'writing'];
const load = a => [rate(a.operations_per_second) + '/s', bytes(a.read_bytes_per_second) + '/s', bytes(a.written_bytes_per_second) + '/s'];

function showClients(status) {
  const all = status.clients.length + status.clients_left_out;
  update($('#clients small'), ...status.clients_left_out ? [`the busiest of ${number(all)}; to list all: `, command('shoal clients --all')] : []);
  // A command that has ended has no session any more, but its load is still part of the total.
  const sessions = new Set(status.clients.map(client => client.session));
  const rows = [
    ...status.clients.map(client => [client.address ? `${client.name} (${client.address})` : client.name, number(client.open_files),
                                     ...load(client.activity), span(client.last_seen_age_seconds) + ' ago']),
    ...status.busiest.mounts.filter(one => !sessions.has(one.id)).map(one => [one.label, '–', ...load(one), '–'])];
  $('#clients table').hidden = status.clients_left_out > 0 && !rows.length;
  fillTable($('#clients table'), [rows.length ? 'client' : 'no clients', 'open files', ...LOAD, 'last seen'], rows);
}

function showBusiest({busiest}) {
  for (const [list, heading] of [['users', 'user'], ['directories', 'directory']])
    fillTable($(`#${list} table`), [busiest[list].length ? heading : 'none is busy', ...LOAD], busiest[list].slice(0, MOST_BUSY).map(one => [one.label, ...load(one)]));
}

function metadata({backups, cluster_backup: cluster, scrub}) {
  const backup = cluster?.current_time ? `backed up ${ago(cluster.current_time)} to ${cluster.servers.join(', ')}`
    : !backups.directory && !cluster?.on ? 'not backed up automatically' : backups.newest_time ? `backed up ${ago(backups.newest_time)}` : 'no backup yet';
  return make('p', {}, 'Metadata: ', make('span', {class: 'soft'}, `${backup}, verified ${scrubbing(scrub)}`));
}

function showCopies(status) {
  const copies = status.copies.map(c => ({...c, chunks: c.chunks - (c.coded ?? 0)})).filter(c => c.chunks);
  const wanted = [...new Set(copies.map(c => c.wanted))].sort((a, b) => a - b);
  const present = [...new Set(copies.flatMap(c => [c.wanted, c.present]))].sort((a, b) => a - b);
  const head = make('tr', {}, make('th', {scope: 'col'}, wanted.length ? 'wanted' : status.parts.length ? 'all chunks are coded' : 'no chunks yet'),
                    ...present.map(n => make('th', {scope: 'col'}, `${n} present`)));
  update($('#copies table'), head, ...wanted.map(w => make('tr', {}, make('th', {scope: 'row'}, String(w)), ...present.map(p => {
    const found = copies.find(c => c.wanted === w && c.present === p);
    return make('td', found && p < w ? {class: p ? 'warning' : 'error'} : {}, found ? number(found.chunks) : '');
  }))));
  update($('#work'), ...work('Recovery', status.recovery), ...(status.rebalance ? work('Rebalancing', status.rebalance) : []), metadata(status.metadata));
}

function policyWork(policies) {
  return [
    policies.paused && 'paused',
    policies.marking && 'files are getting a new policy',
    !policies.counted_time && 'not counted yet',
    policies.left_chunks && `${bytes(policies.left_bytes)} to convert or move`,
    policies.left_seconds !== null && `${span(policies.left_seconds)} left`,
  ].filter(Boolean).join(', ') || 'nothing to convert or move';
}

function showPolicies({policies, parts}) {
  $('#policies').hidden = !policies && !parts.length;
  fillTable($('#policies table'), parts.length ? ['code', 'parts present', 'to spare', 'chunks'] : ['nothing is coded'], parts.map(row => {
    const spare = row.present - row.needed;
    const mark = row.present < row.wanted ? {class: 'tag ' + (spare < 0 ? 'error' : 'warning')} : {};
    return [row.code, number(row.present), make('span', mark, spare < 0 ? 'too few' : number(spare)), number(row.chunks)];
  }));
  if (!policies) return;
  const line = (title, text) => make('p', {}, `${title}: `, make('span', {class: 'soft'}, text));
  update($('#policies small'), policies.counted_time ? `${bytes(policies.coded_bytes)} coded, ${bytes(policies.saved_bytes)} saved` : '');
  update($('#policies div'), line('Policies', policyWork(policies)),
                                     ...policies.waits.map(wait => line(`${count(wait.chunks, 'chunk')} waiting`, wait.text)));
}

function work(title, progress) {
  const all = progress.chunks_done + progress.chunks_left;
  if (!progress.chunks_left) return [make('p', {}, `${title}: `, make('span', {class: 'soft'}, progress.text))];
  const left = progress.left_seconds === null ? '' : `, ${span(progress.left_seconds)} left`;
  return [make('p', {}, `${title}: ${number(progress.chunks_done)} of ${count(all, 'chunk')}, ${bytes(progress.bytes_per_second)}/s${left}`),
          make('div', {class: 'bar', role: 'img', 'aria-label': percent(progress.chunks_done / all)}, make('b', {style: `width: ${progress.chunks_done / all * 100}%`}))];
}

function showEvents(events) {
  update($('#events ol'), ...events.slice(-30).reverse().map(event => {
    const at = new Date(event.time);
    return make('li', {}, make('time', {datetime: event.time, title: at.toLocaleString()}, clock(at)),
                make('b', {class: event.severity, title: event.severity}, SIGNS[event.severity] || '·'), make('span', {}, event.text));
  }));
}

// ---- asking ----

async function ask(path) {
  const answer = await fetch(path, {signal: AbortSignal.timeout(10000)});
  if (!answer.ok) throw new Error(await answer.text());
  return answer.json();
}

let seen = 0, turn = 0;
async function refresh() {
  try {
    const [status, events] = await Promise.all([ask('api/overview'), ask('api/events'), turn % 2 ? null : askHistory()]);
    showHealth(status);
    showFigures(status);
    showMetaservers(status);
    showServers(status);
    showCopies(status);
    showPolicies(status);
    showAreas(status);
    showDisks(status);
    showClients(status);
    showBusiest(status);
    showEvents(events.events);
    turn++;
    seen = Date.now();
    document.body.className = '';
    document.documentElement.dataset.ready = 'yes';
  } catch (error) {
    document.body.className = 'stale';
    const standby = error.message.match(/\S+ is a standby; .*/)?.[0];
    const silent = error instanceof TypeError ? 'Nothing answers at ' + location.host : 'The metaserver does not answer';
    if (standby) showVerdict('info', standby, 'Standby – Shoal');
    else showVerdict('error', silent + (seen ? ` since ${clock(new Date(seen))}` : ''), `${SIGNS.error} No answer – Shoal`);
  }
  setTimeout(refresh, 2500);
}
addEventListener('resize', showHistory);
refresh();
