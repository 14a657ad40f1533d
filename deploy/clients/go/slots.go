package main

import "hash/crc32"

// slotOf returns the table's slot, which is the first part of the routing key.
func slotOf(tableID string) uint32 {
	return crc32.ChecksumIEEE([]byte(tableID)) % 256
}
