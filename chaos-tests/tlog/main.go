// Command tlog checks Warifu's checkpoints and proofs with the packages of Go's checksum database, which share no code
// with Warifu. It follows coordinator/ca/desk/evidence.md.
//
// Usage: tlog GENESIS EVIDENCE [EARLIER LATER]...
//
// EARLIER and LATER are outputs of `warifu-node admin cosign`, the second one with --since.
package main

import (
	"crypto/ed25519"
	"crypto/sha256"
	"encoding/binary"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"log"
	"os"
	"regexp"
	"strconv"
	"strings"

	"golang.org/x/mod/sumdb/note"
	"golang.org/x/mod/sumdb/tlog"
)

type evidence struct {
	Cluster string
	Logs    []struct {
		Checkpoint string
		Entries    []struct {
			Position int64
			Entry    []byte
			Proof    []string
		}
	}
}

type reply struct {
	Cosigned struct {
		Note  string
		Proof []string
	}
}

// witness verifies C2SP tlog-cosignature v1, which package note leaves to its users.
type witness struct {
	name string
	key  ed25519.PublicKey
}

func (w witness) Name() string { return w.name }

func (w witness) KeyHash() uint32 {
	sum := sha256.Sum256(append([]byte(w.name+"\n\x04"), w.key...))
	return binary.BigEndian.Uint32(sum[:])
}

func (w witness) Verify(text, signature []byte) bool {
	if len(signature) != 8+ed25519.SignatureSize {
		return false
	}
	message := fmt.Sprintf("cosignature/v1\ntime %d\n%s", binary.BigEndian.Uint64(signature), text)
	return ed25519.Verify(w.key, []byte(message), signature[8:])
}

func must[T any](value T, err error) T {
	check(err)
	return value
}

func check(err error) {
	if err != nil {
		log.Fatal(err)
	}
}

func refused(what string, err error) {
	if err == nil {
		log.Fatalf("%s was accepted", what)
	}
}

func read[T any](path string) (value T) {
	check(json.Unmarshal(must(os.ReadFile(path)), &value))
	return value
}

func hashes(texts []string) (all []tlog.Hash) {
	for _, text := range texts {
		var hash tlog.Hash
		copy(hash[:], must(hex.DecodeString(text)))
		all = append(all, hash)
	}
	return all
}

// keys returns the verifiers of the founding nodes, as logs and as witnesses.
func keys(genesis, cluster string) note.Verifiers {
	var all []note.Verifier
	node := regexp.MustCompile(`(?s)nodes]]\nid = (\d+)\n.*?identity = "ed25519:([0-9a-f]+)"`)
	for _, found := range node.FindAllStringSubmatch(genesis, -1) {
		name, key := "warifu/"+cluster[:16]+"/node-"+found[1]+"/store-0", must(hex.DecodeString(found[2]))
		all = append(all, must(note.NewVerifier(must(note.NewEd25519VerifierKey(name, key)))), witness{name, key})
	}
	return note.VerifierList(all...)
}

func open(text string, known note.Verifiers) (tlog.Tree, error) {
	opened, err := note.Open([]byte(text), known)
	if err != nil {
		return tlog.Tree{}, err
	}
	lines := strings.Split(opened.Text, "\n")
	if len(lines) != 4 || len(opened.UnverifiedSigs) > 0 || len(opened.Sigs) < 2 || opened.Sigs[0].Name != lines[0] {
		return tlog.Tree{}, errors.New("not a cosigned checkpoint:\n" + text)
	}
	return tlog.Tree{N: must(strconv.ParseInt(lines[1], 10, 64)), Hash: must(tlog.ParseHash(lines[2]))}, nil
}

func main() {
	file := read[evidence](os.Args[2])
	known := keys(string(must(os.ReadFile(os.Args[1]))), file.Cluster)
	included, consistent := 0, 0
	for _, excerpt := range file.Logs {
		tree := must(open(excerpt.Checkpoint, known))
		_, err := open(strings.Replace(excerpt.Checkpoint, "\n", "\n1", 1), known)
		refused("a changed note", err)
		for _, entry := range excerpt.Entries {
			proof := hashes(entry.Proof)
			check(tlog.CheckRecord(proof, tree.N, tree.Hash, entry.Position, tlog.RecordHash(entry.Entry)))
			changed := tlog.RecordHash(append(entry.Entry, 0))
			refused("a changed entry", tlog.CheckRecord(proof, tree.N, tree.Hash, entry.Position, changed))
			included++
		}
	}
	for pair := os.Args[3:]; len(pair) >= 2; pair = pair[2:] {
		earlier, later := read[reply](pair[0]).Cosigned, read[reply](pair[1]).Cosigned
		old, tree, proof := must(open(earlier.Note, known)), must(open(later.Note, known)), hashes(later.Proof)
		if tree.N <= old.N {
			log.Fatalf("the log in %s has not grown", pair[1])
		}
		check(tlog.CheckTree(proof, tree.N, tree.Hash, old.N, old.Hash))
		refused("a rewritten log", tlog.CheckTree(proof, tree.N, tree.Hash, old.N, tlog.RecordHash(nil)))
		consistent++
	}
	if included == 0 || consistent == 0 {
		log.Fatal("there was nothing to check")
	}
	fmt.Printf("accepted %d inclusion proofs and %d consistency proofs under cosigned checkpoints; "+
		"refused each after a change\n", included, consistent)
}
