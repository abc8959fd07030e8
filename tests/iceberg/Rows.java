// Prints the rows of a table as lines of JSON, with Iceberg's Java library: Rows NAMESPACE TABLE PROPERTY=VALUE...
// A value for which JSON has no type is an object whose one key is `$` and the type.

import com.fasterxml.jackson.databind.ObjectMapper;
import java.nio.ByteBuffer;
import java.util.*;
import org.apache.hadoop.conf.Configuration;
import org.apache.iceberg.CatalogUtil;
import org.apache.iceberg.catalog.TableIdentifier;
import org.apache.iceberg.data.IcebergGenerics;
import org.apache.iceberg.data.Record;
import org.apache.iceberg.types.Type;
import org.apache.iceberg.util.ByteBuffers;

public class Rows {
    public static void main(String[] arguments) throws Exception {
        var properties = new HashMap<String, String>();
        Arrays.stream(arguments).skip(2).map(it -> it.split("=", 2)).forEach(pair -> properties.put(pair[0], pair[1]));
        var catalog = CatalogUtil.buildIcebergCatalog("chronik", properties, new Configuration());
        var table = catalog.loadTable(TableIdentifier.of(arguments[0], arguments[1]));
        var json = new ObjectMapper();
        for (Record row : IcebergGenerics.read(table).build()) {
            System.out.write(json.writeValueAsBytes(plain(table.schema().asStruct(), row)));
            System.out.println();
        }
        System.exit(0);
    }

    static Object plain(Type type, Object value) {
        if (value == null) {
            return null;
        }
        return switch (type.typeId()) {
            case BOOLEAN, INTEGER, LONG, STRING -> value;
            case FLOAT, DOUBLE -> Map.of("$DOUBLE", Double.toString(((Number) value).doubleValue()));
            case BINARY -> Map.of("$BINARY", ByteBuffers.toByteArray((ByteBuffer) value));
            case FIXED -> Map.of("$BINARY", value);
            case LIST -> ((List<?>) value).stream().map(it -> plain(type.asListType().elementType(), it)).toList();
            case MAP -> {
                var map = type.asMapType();
                var pairs = new ArrayList<>();
                ((Map<?, ?>) value).forEach((key, it) -> pairs.add(Arrays.asList(plain(map.keyType(), key), plain(map.valueType(), it))));
                yield Map.of("$MAP", pairs);
            }
            case STRUCT -> {
                var fields = new LinkedHashMap<String, Object>();
                type.asStructType().fields().forEach(it -> fields.put(it.name(), plain(it.type(), ((Record) value).getField(it.name()))));
                yield fields;
            }
            default -> Map.of("$" + type.typeId(), value.toString());
        };
    }
}
