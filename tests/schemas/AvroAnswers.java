// Answers the questions of compare.py with Java Avro, one JSON object per line, as crates/schema/examples/answers.rs does.

import com.fasterxml.jackson.databind.JsonNode;
import com.fasterxml.jackson.databind.ObjectMapper;
import com.fasterxml.jackson.databind.node.ArrayNode;
import com.fasterxml.jackson.databind.node.ObjectNode;
import java.io.BufferedReader;
import java.io.ByteArrayOutputStream;
import java.io.InputStreamReader;
import java.io.PrintStream;
import java.nio.charset.StandardCharsets;
import java.util.ArrayList;
import java.util.List;
import org.apache.avro.AvroRuntimeException;
import org.apache.avro.NameValidator;
import org.apache.avro.Schema;
import org.apache.avro.SchemaCompatibility;
import org.apache.avro.generic.GenericDatumReader;
import org.apache.avro.generic.GenericDatumWriter;
import org.apache.avro.io.DecoderFactory;
import org.apache.avro.io.Encoder;
import org.apache.avro.io.EncoderFactory;

public class AvroAnswers {
    static final ObjectMapper JSON = new ObjectMapper();

    public static void main(String[] arguments) throws Exception {
        BufferedReader input = new BufferedReader(new InputStreamReader(System.in, StandardCharsets.UTF_8));
        PrintStream output = new PrintStream(System.out, false, StandardCharsets.UTF_8);
        for (String line; (line = input.readLine()) != null; ) {
            ObjectNode answer = JSON.createObjectNode();
            try {
                answer(JSON.readTree(line), answer);
            } catch (RuntimeException | StackOverflowError error) {
                answer.put("error", error.toString());
            }
            output.println(answer);
        }
        output.flush();
    }

    @SuppressWarnings("deprecation")
    static void answer(JsonNode question, ObjectNode answer) throws Exception {
        List<Schema> referenced = new ArrayList<>();
        Schema schema = parse(question, "schema", referenced);
        answer.put("text", schema.toString(referenced, false));
        if (question.has("writer")) {
            compare(schema, parse(question, "writer", new ArrayList<>()), answer.putArray("reasons"));
        }
        if (question.has("encode")) {
            var decoder = DecoderFactory.get().jsonDecoder(schema, question.get("encode").asText());
            ByteArrayOutputStream bytes = new ByteArrayOutputStream();
            Encoder encoder = EncoderFactory.get().directBinaryEncoder(bytes, null);
            new GenericDatumWriter<Object>(schema).write(new GenericDatumReader<Object>(schema).read(null, decoder), encoder);
            answer.put("encoded", bytes.toByteArray());
        }
    }

    static Schema parse(JsonNode question, String key, List<Schema> referenced) {
        Schema.Parser parser = new Schema.Parser(NameValidator.STRICT_VALIDATOR).setValidateDefaults(true);
        for (JsonNode reference : question.path("references")) {
            referenced.add(parser.parse(reference.get(1).asText()));
        }
        return parser.parse(question.get(key).asText());
    }

    static void compare(Schema reader, Schema writer, ArrayNode reasons) {
        try {
            var result = SchemaCompatibility.checkReaderWriterCompatibility(reader, writer).getResult();
            result.getIncompatibilities().forEach(reason -> reasons.addArray().add(reason.getType().name()).add(reason.getMessage()));
        } catch (AvroRuntimeException ambiguousAlias) {
            reasons.addArray().add("EXCEPTION").add("");
        }
    }
}
