// Runs the guide's player.mjs inside a test's process, so that the test can click.
import { readFileSync, writeFileSync } from 'node:fs';

export async function openApp(t, port, table) {
  const script = readFileSync(`${process.env.PROJECT}/player.mjs`, 'utf8')
    .replace('process.argv[2]', port)
    .replace("'t1'", `'${table}'`)
    .replace('console.log', '() => {}');
  const file = `${process.env.PROJECT}/player-${table}.mjs`;
  writeFileSync(file, `${script}export { socket, act, disconnect };\n`);
  const app = await import(file);
  t.after(() => {
    app.socket.close();
    app.socket.io.engine.constructor.priorWebsocketSuccess = false; // The next app is on a new page.
  });
  return app;
}
