import{a}from"./chunk-GPJCAS5K.js";import"./chunk-UCMHGEGF.js";import"./chunk-EZZPMQEM.js";import"./chunk-FB443H55.js";import"./chunk-SQE76S5B.js";export{a as open};
