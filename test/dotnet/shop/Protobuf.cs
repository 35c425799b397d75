using System.Text;

namespace Shop;

/// <summary>Writes and reads the fields of protobuf messages by their numbers.</summary>
internal static class Protobuf
{
    private const int LengthDelimited = 2;

    public static byte[] Field(int number, int value) => [.. Varint(number << 3), .. Varint(value)];

    public static byte[] Field(int number, ReadOnlySpan<byte> value) => [.. Varint(number << 3 | LengthDelimited), .. Varint(value.Length), .. value];

    /// <summary>Returns the values of a field that has messages or strings.</summary>
    public static IEnumerable<byte[]> All(this byte[] message, int number)
    {
        using var reader = new BinaryReader(new MemoryStream(message));
        while (reader.BaseStream.Position < message.Length)
        {
            var tag = reader.Read7BitEncodedInt();
            var lengthOrValue = reader.Read7BitEncodedInt64();
            var value = (tag & 7) == LengthDelimited ? reader.ReadBytes((int)lengthOrValue) : [];
            if (tag >> 3 == number)
            {
                yield return value;
            }
        }
    }

    /// <summary>Returns a nested field, which is empty if it is missing.</summary>
    public static byte[] At(this byte[] message, params int[] path) => path.Aggregate(message, (parent, number) => parent.All(number).FirstOrDefault([]));

    public static string TextAt(this byte[] message, params int[] path) => Encoding.UTF8.GetString(message.At(path));

    private static byte[] Varint(int value) => value < 128 ? [(byte)value] : [(byte)(value | 128), .. Varint(value >> 7)];
}
