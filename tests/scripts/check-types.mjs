// Checks the types of the given JavaScript or TypeScript files strictly, for Node.js and browsers. Unlike `tsc`, it
// reports nothing in the files that they import, which may be exempt. check-sources.sh runs it.
import { createRequire } from "node:module";

const modules = `${process.env.YIN_APP_TOOLS}/node_modules`;
const ts = createRequire(`${modules}/`)("typescript");

const files = process.argv.slice(2);
const program = ts.createProgram(files, {
  allowJs: true,
  checkJs: true,
  strict: true,
  noEmit: true,
  skipLibCheck: true,
  target: ts.ScriptTarget.ESNext,
  module: ts.ModuleKind.Preserve,
  moduleDetection: ts.ModuleDetectionKind.Force,
  typeRoots: [`${modules}/@types`],
  types: ["node"],
});
const errors = ts.sortAndDeduplicateDiagnostics(
  files.flatMap((file) => ts.getPreEmitDiagnostics(program, program.getSourceFile(file))),
);
process.stderr.write(ts.formatDiagnostics(errors, ts.createCompilerHost({})));
process.exitCode = errors.length > 0 ? 1 : 0;
