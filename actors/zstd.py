"""Zstandard frames, as the journal and the audit stream store them."""

from compression import zstd

MAGIC = b"\x28\xb5\x2f\xfd"
"""The first bytes of every frame."""


def compress(content: bytes, *, checksum: bool = False) -> bytes:
    """Return one frame, which declares the size of its content."""
    parameter = zstd.CompressionParameter
    options: dict[int, int] = {parameter.compression_level: 1, parameter.checksum_flag: checksum}
    return zstd.compress(content, options=options)


def decompress(frame: bytes, max_bytes: int) -> bytes:
    """Return the content of a frame.

    Raises:
        ValueError: If `frame` is not exactly one intact frame, or may expand beyond `max_bytes`.
    """
    decompressor = zstd.ZstdDecompressor()
    try:
        size = zstd.get_frame_info(frame).decompressed_size
        if size is None or size > max_bytes:
            raise ValueError(f"the content may expand to more than {max_bytes} bytes")
        content = decompressor.decompress(frame, max_bytes + 1)
    except zstd.ZstdError as error:
        raise ValueError(f"the content is not a valid Zstandard frame: {error}") from None
    if not decompressor.eof or decompressor.unused_data:
        raise ValueError("the content is not exactly one Zstandard frame")
    return content
