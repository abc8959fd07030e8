package chronik.conformance;

import java.lang.reflect.InvocationHandler;
import java.lang.reflect.Proxy;
import java.util.Map;
import org.mockito.MockMakers;
import org.mockito.Mockito;

/** Creates stand-ins for objects inside a broker. A call of a method that a stand-in does not have skips the test. */
final class Stub {
    interface Method {
        Object call(Object[] arguments) throws Exception;
    }

    private Stub() {
    }

    static <T> T of(Class<T> type, Map<String, Method> methods) {
        InvocationHandler handler = (self, method, arguments) -> {
            if (!methods.containsKey(method.getName())) {
                throw new Skip("calls " + type.getSimpleName() + "." + method.getName() + " of a broker in another process");
            }
            return methods.get(method.getName()).call(arguments);
        };
        if (type.isInterface()) {
            return type.cast(Proxy.newProxyInstance(type.getClassLoader(), new Class<?>[] {type}, handler));
        }
        var settings = Mockito.withSettings().mockMaker(MockMakers.SUBCLASS).stubOnly();
        return Mockito.mock(type, settings.defaultAnswer(call -> handler.invoke(null, call.getMethod(), call.getArguments())));
    }
}
