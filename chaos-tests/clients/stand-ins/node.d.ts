// Stands in for npm's @types/node, with what prescribe.ts uses. The generated client needs none of it.
declare const process: { argv: string[] };
declare module "node:fs" {
  export function readFileSync(path: string, encoding: "utf8" | "base64"): string;
}
