package main

import "hash/crc32"

// slotOf tells which of the 256 shares of all tables a table belongs to.
func slotOf(tableID string) uint32 {
	return crc32.ChecksumIEEE([]byte(tableID)) % 256
}
