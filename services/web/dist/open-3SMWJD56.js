import{a}from"./chunk-6ZEOKJJQ.js";import"./chunk-B7KPEZWH.js";import"./chunk-OKNKA3GC.js";import"./chunk-U5MQVDKZ.js";import"./chunk-SQE76S5B.js";export{a as open};
