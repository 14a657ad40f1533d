package main

import (
	"crypto/rand"
	"crypto/sha256"
	"encoding/hex"
	"hash/crc32"
	"regexp"
	"strings"
)

var (
	escapes     = strings.NewReplacer("%", "%25", ".", "%2E", "*", "%2A", "#", "%23")
	plainSource = regexp.MustCompile(`^[\w.:/@-]{1,96}$`)
)

// slotOf returns the table's slot, which is the routing key of its events.
func slotOf(tableID string) uint32 {
	return crc32.ChecksumIEEE([]byte(tableID)) % 256
}

func tableOf(subject string) string {
	table, _, _ := strings.Cut(subject, "/")
	return table
}

// tokenOf returns a table id or source as it appears in the routing keys of outputs.
func tokenOf(text string) string {
	if escaped := escapes.Replace(text); len(escaped) <= 96 {
		return escaped
	}
	return "%%" + digest(text)
}

func queueName(role, source string) string {
	if plainSource.MatchString(source) {
		return role + "." + source
	}
	return role + ".#" + digest(source)
}

func bindingKey(role, source string) string {
	if role == "engine" {
		return "*.*.*.*." + tokenOf(source)
	}
	return "gateway." + tokenOf(source)
}

func digest(text string) string {
	sum := sha256.Sum256([]byte(text))
	return hex.EncodeToString(sum[:16])
}

func newID() string {
	bytes := make([]byte, 16)
	if _, err := rand.Read(bytes); err != nil {
		panic(err)
	}
	return hex.EncodeToString(bytes)
}
