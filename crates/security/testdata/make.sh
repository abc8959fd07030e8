#!/bin/sh
# Writes the files of this directory: one throwaway key in each format, and Kafka's results for mapping rules.
# Needs OpenSSL 3 and a JDK. Usage: sh make.sh PATH/kafka-clients.jar
set -e
new="-newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes"
openssl req -x509 $new -keyout ca.key -out ca.crt -subj /CN=ca -days 36500
openssl req -new $new -keyout node.key -subj /CN=localhost |
    openssl x509 -req -CA ca.crt -CAkey ca.key -set_serial 1 -days 36500 -out node.crt
rm ca.key
out="-passout pass:störe"
openssl pkcs8 -topk8 -in node.key $out -v2 aes-256-cbc -out aes.key
openssl pkcs8 -topk8 -in node.key $out -v2 des3 -v2prf hmacWithSHA1 -outform der -out des3.der
openssl pkcs8 -topk8 -in node.key $out -v1 PBE-SHA1-3DES -out pbe-sha1.key
openssl pkcs8 -topk8 -in node.key $out -v1 PBE-MD5-DES -provider legacy -provider default -out pbe-md5.key
openssl pkcs8 -topk8 -in node.key $out -scrypt -out scrypt.key
openssl pkey -in node.key $out -traditional -aes256 -out traditional-aes.key
openssl pkey -in node.key $out -traditional -des3 -out traditional-des3.key
openssl pkcs12 -export -inkey node.key -in node.crt -certfile ca.crt $out -out openssl.p12
openssl pkcs12 -export -inkey node.key -in node.crt -certfile ca.crt $out -legacy -out legacy.p12
openssl pkcs12 -export -inkey node.key -in node.crt -certfile ca.crt -passout pass: -out open.p12
openssl pkcs12 -export -nokeys -in ca.crt $out -out trust.p12
java -Dfile.encoding=UTF-8 -cp "$1" Make.java
