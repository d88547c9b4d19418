// Signs and verifies a prescription with the client of OpenAPI Generator's `typescript-fetch`.
// Usage: node prescribe.js URL TOKEN_FILE HOLDER CSV_FILE. NODE_EXTRA_CA_CERTS names a gateway's private CA.
import { readFileSync } from "node:fs";
import { Configuration, ErrorBodyFromJSON, ResponseError, Retry, SigningApi, Verdict } from "./client";

function expect(holds: boolean, got: unknown): void {
  if (!holds) throw new Error(`unexpected: ${JSON.stringify(got)}`);
}

async function main(url: string, tokenFile: string, holder: string, csvFile: string): Promise<void> {
  const accessToken = readFileSync(tokenFile, "utf8").trim();
  const api = new SigningApi(new Configuration({ basePath: url, accessToken }));
  const csv = readFileSync(csvFile, "base64");

  const status = await api.status();
  expect(status.cluster.reachable, status);

  const session = await api.logIn({ newSession: { holder, hours: 8 } });
  expect(session.remaining > 0, session);

  const accepted = await api.checkDocument({ dataToCheck: { csv } });
  expect(accepted.warnings.length === 0, accepted);

  const signed = await api.sign({ documentRequest: { holder, id: "typescript-1", csv } });
  const report = await api.verifyDocument({ verifyRequest: { xml: signed.xml } });
  expect(report.verdict === Verdict.Valid, report);

  // A batch succeeds even if a document is refused. Such a result has a code.
  const good = { holder, id: "typescript-2", csv };
  const empty = { holder, csv: "" };
  const { results } = await api.signBatch({ batchRequest: { documents: [good, empty] } });
  expect(results[0].code === undefined && results[0].xml !== undefined, results[0]);
  expect(results[1].code === "csv-empty", results[1]);

  try {
    expect(false, await api.sign({ documentRequest: empty }));
  } catch (thrown) {
    if (!(thrown instanceof ResponseError)) throw thrown;
    const error = ErrorBodyFromJSON(await thrown.response.json());
    expect(error.code === "csv-empty" && error.retry === Retry.No, error);
  }
}

const [url, tokenFile, holder, csvFile] = process.argv.slice(2);
main(url, tokenFile, holder, csvFile);
