package shoal;

import java.io.ByteArrayOutputStream;
import java.nio.ByteBuffer;
import java.nio.CharBuffer;
import java.nio.charset.CharsetDecoder;
import java.nio.charset.CoderResult;
import java.nio.charset.CodingErrorAction;
import java.nio.charset.StandardCharsets;
import java.nio.file.InvalidPathException;

/**
 * Converts file names between Strings and the bytes that the servers store, which are nearly always UTF-8. A byte that
 * is not valid UTF-8 maps to a lone surrogate from U+DC80 to U+DCFF and back, so every file can be listed, opened and
 * removed.
 */
final class Names {
    private static final char ESCAPE = '\uDC00';

    private Names() {}

    static String decode(byte[] name) {
        String text = new String(name, StandardCharsets.UTF_8);
        return text.indexOf('\uFFFD') < 0 ? text : decodeSlowly(name);
    }

    private static String decodeSlowly(byte[] name) {
        CharsetDecoder decoder = StandardCharsets.UTF_8.newDecoder()
                .onMalformedInput(CodingErrorAction.REPORT).onUnmappableCharacter(CodingErrorAction.REPORT);
        ByteBuffer from = ByteBuffer.wrap(name);
        CharBuffer to = CharBuffer.allocate(name.length);
        while (true) {
            CoderResult result = decoder.decode(from, to, true);
            if (!result.isError()) {
                return to.flip().toString();
            }
            to.put((char) (ESCAPE + (from.get() & 0xff)));
            decoder.reset();
        }
    }

    /** Returns a name's bytes. Throws InvalidPathException for NUL, or a lone surrogate that stands for no byte. */
    static byte[] encode(String text) {
        boolean escaped = false;
        for (int i = 0; i < text.length(); i++) {
            char c = text.charAt(i);
            if (c == 0) {
                throw new InvalidPathException(text, "a name can't have the character NUL", i);
            }
            if (Character.isHighSurrogate(c) && i + 1 < text.length() && Character.isLowSurrogate(text.charAt(i + 1))) {
                i++;
            } else if (c >= ESCAPE + 0x80 && c <= ESCAPE + 0xff) {
                escaped = true;
            } else if (Character.isSurrogate(c)) {
                throw new InvalidPathException(text, "half a character", i);
            }
        }
        return escaped ? encodeSlowly(text) : text.getBytes(StandardCharsets.UTF_8);
    }

    private static byte[] encodeSlowly(String text) {
        ByteArrayOutputStream bytes = new ByteArrayOutputStream(text.length() + 16);
        for (int i = 0, next; i < text.length(); i = next) {
            int c = text.codePointAt(i);
            next = i + Character.charCount(c);
            if (c >= ESCAPE && c <= ESCAPE + 0xff) {
                bytes.write(c - ESCAPE);
            } else {
                bytes.writeBytes(text.substring(i, next).getBytes(StandardCharsets.UTF_8));
            }
        }
        return bytes.toByteArray();
    }
}
