// Signs and verifies a prescription with the client of OpenAPI Generator's `go`.
// Usage: prescribe URL TOKEN_FILE HOLDER CSV_FILE. On Linux, SSL_CERT_FILE names a gateway's private CA.
package main

import (
	"context"
	"encoding/base64"
	"errors"
	"log"
	"os"
	"strings"

	warifu "github.com/GIT_USER_ID/GIT_REPO_ID"
)

func expect(holds bool, got ...any) {
	if !holds {
		log.Fatalf("unexpected: %+v", got)
	}
}

func read(path string) []byte {
	data, err := os.ReadFile(path)
	expect(err == nil, err)
	return data
}

func main() {
	url, tokenFile, holder, csvFile := os.Args[1], os.Args[2], os.Args[3], os.Args[4]
	config := warifu.NewConfiguration()
	config.Servers = warifu.ServerConfigurations{{URL: url}}
	api := warifu.NewAPIClient(config).SigningAPI
	token := strings.TrimSpace(string(read(tokenFile)))
	ctx := context.WithValue(context.Background(), warifu.ContextAccessToken, token)
	csv := base64.StdEncoding.EncodeToString(read(csvFile))
	document := func(id, csv string) warifu.DocumentRequest {
		request := warifu.DocumentRequest{Holder: holder}
		request.SetId(id)
		request.SetCsv(csv)
		return request
	}

	status, _, err := api.Status(ctx).Execute()
	expect(err == nil && status.Cluster.Reachable, status, err)

	login := warifu.NewSession{Holder: holder}
	login.SetHours(8)
	session, _, err := api.LogIn(ctx).NewSession(login).Execute()
	expect(err == nil && session.Remaining > 0, session, err)

	var data warifu.DataToCheck
	data.SetCsv(csv)
	accepted, _, err := api.CheckDocument(ctx).DataToCheck(data).Execute()
	expect(err == nil && len(accepted.Warnings) == 0, accepted, err)

	signed, _, err := api.Sign(ctx).DocumentRequest(document("go-1", csv)).Execute()
	expect(err == nil, err)
	report, _, err := api.VerifyDocument(ctx).VerifyRequest(warifu.VerifyRequest{Xml: signed.Xml}).Execute()
	expect(err == nil && report.Verdict == warifu.VALID, report, err)

	// A batch succeeds even if a document is refused. Such a result has a code.
	good, empty := document("go-2", csv), document("go-3", "")
	documents := []warifu.DocumentRequest{good, empty}
	batch, _, err := api.SignBatch(ctx).BatchRequest(warifu.BatchRequest{Documents: documents}).Execute()
	expect(err == nil, err)
	expect(!batch.Results[0].HasCode() && batch.Results[0].HasXml(), batch.Results[0])
	expect(batch.Results[1].GetCode() == "csv-empty", batch.Results[1])

	_, _, err = api.Sign(ctx).DocumentRequest(empty).Execute()
	var refusal *warifu.GenericOpenAPIError
	expect(errors.As(err, &refusal), err)
	body, ok := refusal.Model().(warifu.ErrorBody)
	expect(ok && body.Code == "csv-empty" && body.Retry == warifu.NO, err)
}
