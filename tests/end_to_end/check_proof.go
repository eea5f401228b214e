//go:build go1.27

// Checks the head and the path of a proof with Go's packages for its checksum database.
//
//	check_proof FILE QUORUM NAME=VOTE_KEY...
package main

import (
	"encoding/base64"
	"encoding/hex"
	"log"
	"os"
	"strconv"
	"strings"

	"golang.org/x/mod/sumdb/note"
	"golang.org/x/mod/sumdb/tlog"
)

// The line "extra" begins with the block's entry in the log.
const entryBytes = 116

func must[T any](value T, err error) T {
	if err != nil {
		log.Fatal(err)
	}
	return value
}

func main() {
	var voters []note.Verifier
	for _, each := range os.Args[3:] {
		name, key, _ := strings.Cut(each, "=")
		text := must(note.NewEd25519VerifierKey(name, must(hex.DecodeString(key))))
		voters = append(voters, must(note.NewVerifier(text)))
	}
	proof, signed, _ := strings.Cut(string(must(os.ReadFile(os.Args[1]))), "\n\n")
	head := must(note.Open([]byte(signed), note.VerifierList(voters...)))
	if len(head.Sigs) < must(strconv.Atoi(os.Args[2])) {
		log.Fatal("no quorum")
	}
	checkpoint := strings.Split(head.Text, "\n")
	size := must(strconv.ParseInt(checkpoint[1], 10, 64))
	root := must(tlog.ParseHash(checkpoint[2]))

	lines := strings.Split(proof, "\n")
	extra := must(base64.StdEncoding.DecodeString(strings.TrimPrefix(lines[1], "extra ")))
	index := must(strconv.ParseInt(strings.TrimPrefix(lines[2], "index "), 10, 64))
	var path tlog.RecordProof
	for _, each := range lines[3:] {
		path = append(path, must(tlog.ParseHash(each)))
	}
	if err := tlog.CheckRecord(path, size, root, index, tlog.RecordHash(extra[:entryBytes])); err != nil {
		log.Fatal(err)
	}
}
