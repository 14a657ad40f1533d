// Return the table's slot, the first part of the routing key: the CRC-32 of its id, modulo 256.
// On Node 20.15 or later you can use zlib.crc32 instead.
export function slotOf(tableId) {
  let crc = ~0;
  for (const byte of Buffer.from(tableId)) {
    crc ^= byte;
    for (let bit = 0; bit < 8; bit++) crc = (crc >>> 1) ^ (crc & 1 ? 0xedb88320 : 0);
  }
  return (~crc >>> 0) % 256;
}
