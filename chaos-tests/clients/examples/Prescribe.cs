// Signs and verifies a prescription with the client of OpenAPI Generator's `csharp`.
// Usage: Prescribe URL TOKEN_FILE HOLDER CSV_FILE. On Linux, SSL_CERT_FILE names a gateway's private CA.
using System;
using System.IO;
using Microsoft.Extensions.DependencyInjection;
using Org.OpenAPITools.Api;
using Org.OpenAPITools.Client;
using Org.OpenAPITools.Extensions;
using Org.OpenAPITools.Model;

var (url, tokenFile, holder, csvFile) = (args[0], args[1], args[2], args[3]);
var services = new ServiceCollection();
services.AddApi(options => options
    .AddTokens(new BearerToken(File.ReadAllText(tokenFile).Trim()))
    .AddApiHttpClients(client => client.BaseAddress = new Uri(url)));
var api = services.BuildServiceProvider().GetRequiredService<ISigningApi>();
var csv = File.ReadAllBytes(csvFile);

var status = await api.StatusAsync();
Expect(status.Ok() is { Cluster.Reachable: true }, status);

var session = await api.LogInAsync(new NewSession(holder, hours: 8));
Expect(session.Ok() is { Remaining: > 0 }, session);

var accepted = await api.CheckDocumentAsync(new DataToCheck(csv: csv));
Expect(accepted.Ok() is { Warnings: [] }, accepted);

var signed = await api.SignAsync(new DocumentRequest(holder, id: "csharp-1", csv: csv));
Expect(signed.IsOk, signed);
var report = await api.VerifyDocumentAsync(new VerifyRequest(signed.Ok()!.Xml));
Expect(report.Ok() is { Verdict: Verdict.Valid }, report);

// A batch succeeds even if a document is refused. Such a result has a code.
var good = new DocumentRequest(holder, id: "csharp-2", csv: csv);
var empty = new DocumentRequest(holder, csv: Array.Empty<byte>());
var batch = await api.SignBatchAsync(new BatchRequest([good, empty]));
Expect(batch.Ok() is { Results: [{ Code: null, Xml: not null }, { Code: "csv-empty" }] }, batch);

// An error is not thrown. Each status has a method that returns its body.
var refused = await api.SignAsync(empty);
Expect(refused.UnprocessableContent() is { Code: "csv-empty", Retry: Retry.No }, refused);

static void Expect(bool holds, IApiResponse got)
{
    if (!holds) throw new InvalidOperationException($"unexpected: {got.RawContent}");
}
